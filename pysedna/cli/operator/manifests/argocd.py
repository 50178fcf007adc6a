"""What Argo CD needs to know about an operator: the health of its objects, and the order of deletion. Does no I/O."""

import textwrap
from collections.abc import Sequence

from informers import Json
from pysedna.controller.reconciler.status import FAILED_REASONS

HEALTH_FILE = "argocd-cm.yaml"

# Argo CD creates objects in the order of their waves, and deletes them in the opposite order. The default wave is 0. So
# if one application has the operator and its custom objects, the operator is still there to finalize those objects.
EARLY_WAVE = {"argocd.argoproj.io/sync-wave": "-1"}

HEALTH_RULE = f"""\
local failed = {{{", ".join(f"{reason} = true" for reason in FAILED_REASONS)}}}
local status, ready, stalled = obj.status or {{}}, nil, nil
for _, condition in ipairs(status.conditions or {{}}) do
  if condition.type == "Ready" and ready == nil then ready = condition end
  if condition.type == "Stalled" and condition.status == "True" then stalled = condition end
end
if ready ~= nil and ready.reason == "Paused" then
  return {{status = "Suspended", message = ready.message}}
end
if status.observedGeneration ~= nil and status.observedGeneration ~= obj.metadata.generation then
  return {{status = "Progressing", message = "the operator has not seen the latest spec yet"}}
end
if stalled ~= nil then
  return {{status = "Degraded", message = stalled.message}}
end
if ready == nil or ready.status == "True" then
  return {{status = "Healthy"}}
end
return {{status = failed[ready.reason or ""] and "Degraded" or "Progressing", message = ready.message}}
"""
"""A Lua script that computes the health of `obj`. Without a rule, Argo CD counts every custom object as healthy."""


def health_patch(crds: Sequence[Json]) -> str:
    """Return the text of `HEALTH_FILE`, which sets `HEALTH_RULE` for the kinds that `crds` define.

    The file is a patch and not a manifest, because the ConfigMap belongs to the installation of Argo CD. Applying or
    pruning a ConfigMap of that name would destroy Argo CD's other settings.
    """
    kinds = [f"{crd['spec']['group']}_{crd['spec']['names']['kind']}" for crd in crds]
    rule = textwrap.indent(HEALTH_RULE, "    ")
    return (
        f"# Apply it with: kubectl patch configmap argocd-cm --namespace argocd --patch-file {HEALTH_FILE}\n"
        "# If Git or Helm manages that ConfigMap, add these keys there instead.\n"
        "data:\n" + "".join(f"  resource.customizations.health.{kind}: |\n{rule}" for kind in kinds)
    )
