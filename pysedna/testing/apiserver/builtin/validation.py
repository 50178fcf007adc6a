"""Validates built-in objects. The checks cover frequent mistakes and changes to immutable fields.

The validation is intentionally incomplete. Messages and field paths are the same as in a real API server.
"""

import re
from collections.abc import Callable, Iterator

from informers import Json, LabelSelector, SelectorError
from pysedna.testing.apiserver.store.failures import FieldError, quote
from pysedna.testing.apiserver.store.naming import BAD_LABEL, LABEL, label_problems, subdomain_problem
from pysedna.testing.apiserver.store.types import ResourceType

_POD_IMMUTABLE = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"
)
_STATEFUL_SET_IMMUTABLE = (
    "updates to statefulset spec for fields other than 'replicas', 'ordinals', 'template', 'updateStrategy', "
    "'revisionHistoryLimit', 'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden"
)
_BAD_KEY = (
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or "
    "'key-name', regex used for validation is '[-._a-zA-Z0-9]+')"
)
_CHANGEABLE = ("activeDeadlineSeconds", "schedulingGates", "tolerations")


def spec_problems(resource: ResourceType, obj: Json, old: Json | None) -> Iterator[FieldError]:
    """Yield the validation errors of a built-in object. Its metadata is validated elsewhere."""
    check = _CHECKS.get(resource.qualified)
    return iter(()) if check is None else check(obj, old)


def _pod(obj: Json, old: Json | None) -> Iterator[FieldError]:
    yield from pod_spec_problems(obj["spec"], "spec")
    if old is not None:
        yield from _pod_change_problems(obj["spec"], old["spec"])


def _pod_change_problems(new: Json, old: Json) -> Iterator[FieldError]:
    for field in ("containers", "initContainers"):
        if len(new.get(field) or []) != len(old.get(field) or []):
            yield FieldError.forbidden(f"spec.{field}", "pod updates may not add or remove containers")
            return
    if not _keeps_tolerations(new, old):
        text = "existing toleration can not be modified except its tolerationSeconds"
        yield FieldError.forbidden("spec.tolerations", text)
    gates = [gate.get("name") for gate in old.get("schedulingGates") or ()]
    for index, gate in enumerate(new.get("schedulingGates") or ()):
        if gate.get("name") not in gates:
            text = f"only deletion is allowed, but found new scheduling gate '{gate.get('name', '')}'"
            yield FieldError.forbidden(f"spec.schedulingGates[{index}].name", text)
    before, after = _fixed_part(old), _fixed_part(new)
    changed = sorted(name for name in before.keys() | after.keys() if before.get(name) != after.get(name))
    if changed:
        yield FieldError.forbidden("spec", f"{_POD_IMMUTABLE}\nchanged: {', '.join(changed)}")


def _keeps_tolerations(new: Json, old: Json) -> bool:
    """Return whether the new pod spec keeps all tolerations of the old spec, ignoring their tolerationSeconds."""
    before, after = (
        [{**toleration, "tolerationSeconds": None} for toleration in spec.get("tolerations") or ()]
        for spec in (old, new)
    )
    return all(toleration in after for toleration in before)


def _fixed_part(spec: Json) -> Json:
    """Return a pod spec without the fields that an update is allowed to change."""
    fixed = {name: value for name, value in spec.items() if name not in _CHANGEABLE}
    for field in ("containers", "initContainers"):
        fixed[field] = [{**container, "image": ""} for container in spec.get(field) or []]
    return fixed


def pod_spec_problems(spec: Json, path: str) -> Iterator[FieldError]:
    if not spec.get("containers"):
        yield FieldError.required(f"{path}.containers")
    names: list[str] = []
    for field in ("initContainers", "containers"):
        for index, container in enumerate(spec.get(field) or []):
            where = f"{path}.{field}[{index}]"
            name = container.get("name") or ""
            if not name:
                yield FieldError.required(f"{where}.name")
            elif not LABEL.fullmatch(name):
                yield FieldError.invalid(f"{where}.name", name, BAD_LABEL)
            elif name in names:
                yield FieldError(f"{where}.name", f'Duplicate value: "{name}"', "FieldValueDuplicate")
            names.append(name)
            if not container.get("image"):
                yield FieldError.required(f"{where}.image")
            yield from _port_problems(container.get("ports") or [], where, "containerPort")
            yield from _env_problems(container.get("env") or [], where)
            yield from _probe_problems(container, where)
    for index, volume in enumerate(spec.get("volumes") or []):
        name, where = volume.get("name") or "", f"{path}.volumes[{index}].name"
        if not name:
            yield FieldError.required(where)
        elif not LABEL.fullmatch(name):
            yield FieldError.invalid(where, name, BAD_LABEL)
    if spec.get("restartPolicy") not in ("Always", "OnFailure", "Never"):
        choices = ["Always", "OnFailure", "Never"]
        yield FieldError.unsupported(f"{path}.restartPolicy", spec.get("restartPolicy"), choices)
    if (node := spec.get("nodeName")) and (problem := subdomain_problem(node)):
        yield FieldError.invalid(f"{path}.nodeName", node, problem)


def _env_problems(variables: list[Json], path: str) -> Iterator[FieldError]:
    for index, variable in enumerate(variables):
        if variable.get("value") and variable.get("valueFrom"):
            where = f"{path}.env[{index}].valueFrom"
            yield FieldError.invalid(where, "", "may not be specified when `value` is not empty")


def _probe_problems(container: Json, path: str) -> Iterator[FieldError]:
    for probe in ("livenessProbe", "readinessProbe", "startupProbe"):
        handlers = [name for name in ("exec", "httpGet", "tcpSocket", "grpc") if name in (container.get(probe) or {})]
        for name in handlers[1:]:
            yield FieldError.forbidden(f"{path}.{probe}.{name}", "may not specify more than 1 handler type")


def _port_problems(ports: list[Json], path: str, field: str) -> Iterator[FieldError]:
    for index, port in enumerate(ports):
        number, where = port.get(field), f"{path}.ports[{index}].{field}"
        if not number:
            yield FieldError.required(where)
        elif not 0 < number < 65536:
            yield FieldError.invalid(where, number, "must be between 1 and 65535, inclusive")


def _workload(obj: Json, old: Json | None) -> Iterator[FieldError]:
    spec = obj["spec"]
    if spec.get("replicas", 0) < 0:
        yield FieldError.invalid("spec.replicas", spec["replicas"], "must be greater than or equal to 0")
    strategy = spec.get("strategy") or {}
    if strategy.get("type") == "Recreate" and strategy.get("rollingUpdate"):
        text = "may not be specified when strategy `type` is 'Recreate'"
        yield FieldError.forbidden("spec.strategy.rollingUpdate", text)
    template = spec.get("template") or {}
    labels = (template.get("metadata") or {}).get("labels") or {}
    selector = spec.get("selector")
    if not selector:
        yield FieldError.required("spec.selector")
    else:
        yield from _selection_problems(selector, labels)
    yield from label_problems(labels, "spec.template.metadata.labels")
    yield from pod_spec_problems(template.get("spec") or {"restartPolicy": "Always"}, "spec.template.spec")
    policy = (template.get("spec") or {}).get("restartPolicy", "Always")
    if policy in ("OnFailure", "Never"):
        yield FieldError.unsupported("spec.template.spec.restartPolicy", policy, ["Always"])
    if old is not None and old["spec"].get("selector") != selector:
        yield FieldError("spec.selector", f"Invalid value: {quote(selector or None)}: field is immutable")


def _stateful_set(obj: Json, old: Json | None) -> Iterator[FieldError]:
    yield from _workload(obj, old)
    spec = obj["spec"]
    strategy = spec.get("updateStrategy") or {}
    if strategy.get("type") not in ("RollingUpdate", "OnDelete"):  # Recreate is behind a feature gate
        yield FieldError.invalid("spec.updateStrategy", strategy, "must be 'RollingUpdate' or 'OnDelete'")
    limit = (strategy.get("rollingUpdate") or {}).get("maxUnavailable", 1)
    is_valid = re.fullmatch("[1-9][0-9]?%|100%", limit) if isinstance(limit, str) else limit >= 1
    if not is_valid:
        text = "must be a positive number, or a percentage from 1% to 100%"
        yield FieldError.invalid("spec.updateStrategy.rollingUpdate.maxUnavailable", limit, text)
    if strategy.get("type") == "OnDelete" and (rolling := strategy.get("rollingUpdate")):
        text = "only allowed for updateStrategy 'RollingUpdate'"
        yield FieldError.invalid("spec.updateStrategy.rollingUpdate", rolling, text)
    fixed = ("serviceName", "volumeClaimTemplates", "podManagementPolicy")
    if old is not None and any((spec.get(name) or None) != (old["spec"].get(name) or None) for name in fixed):
        yield FieldError.forbidden("spec", _STATEFUL_SET_IMMUTABLE)


def _job(obj: Json, old: Json | None) -> Iterator[FieldError]:
    spec = obj["spec"]
    for name in ("parallelism", "completions", "backoffLimit", "activeDeadlineSeconds", "ttlSecondsAfterFinished"):
        if spec.get(name, 0) < 0:
            yield FieldError.invalid(f"spec.{name}", spec[name], "must be greater than or equal to 0")
    if spec["completionMode"] not in ("NonIndexed", "Indexed"):
        yield FieldError.unsupported("spec.completionMode", spec["completionMode"], ["Indexed", "NonIndexed"])
    if spec["completionMode"] == "Indexed" and "completions" not in spec:
        yield FieldError.required("spec.completions")
    template = spec["template"]
    labels = (template.get("metadata") or {}).get("labels") or {}
    yield from _selection_problems(spec.get("selector") or {}, labels)
    yield from label_problems(labels, "spec.template.metadata.labels")
    yield from _job_pod_problems(template["spec"], "spec.template.spec")
    if old is not None:
        yield from _job_change_problems(spec, old["spec"])


def _cron_job(obj: Json, old: Json | None) -> Iterator[FieldError]:
    spec, name = obj["spec"], obj["metadata"].get("name", "")
    if not spec.get("schedule"):
        yield FieldError.required("spec.schedule")
    if spec["concurrencyPolicy"] not in (policies := ["Allow", "Forbid", "Replace"]):
        yield FieldError.unsupported("spec.concurrencyPolicy", spec["concurrencyPolicy"], policies)
    yield from _job_pod_problems(spec["jobTemplate"]["spec"]["template"]["spec"], "spec.jobTemplate.spec.template.spec")
    # The name of a Job that a CronJob creates is 11 characters longer than the CronJob's name. The Job's name must fit
    # in a label value (63 characters).
    if len(name) > 52:
        yield FieldError.invalid("metadata.name", name, "must be no more than 52 characters")


def _job_pod_problems(spec: Json, path: str) -> Iterator[FieldError]:
    yield from pod_spec_problems(spec, path)
    if spec["restartPolicy"] == "Always":
        yield FieldError.required(f"{path}.restartPolicy", 'valid values: "OnFailure", "Never"')


def _job_change_problems(new: Json, old: Json) -> Iterator[FieldError]:
    completions = new.get("completions")
    indexed = new["completionMode"] == "Indexed"
    if indexed and completions != old.get("completions") and completions != new["parallelism"]:
        text = "can only be modified in tandem with spec.parallelism"
        yield FieldError.invalid("spec.completions", completions, text)
    changed = [name for name in ("completionMode", "managedBy", "selector") if new.get(name) != old.get(name)]
    if not indexed and completions != old.get("completions"):
        changed.append("completions")
    part = _immutable_part if old["suspend"] else dict
    if part(new["template"]) != part(old["template"]):
        changed.append("template")
    for name in changed:
        yield FieldError(f"spec.{name}", f"Invalid value: {quote(new.get(name))}: field is immutable")


def _immutable_part(template: Json) -> Json:
    """Return the part of a Job's pod template that is immutable even while the Job is suspended."""
    free = ("affinity", "containers", "nodeSelector", "schedulingGates", "tolerations")
    spec = template["spec"]
    containers = [{**container, "resources": None} for container in spec.get("containers") or ()]
    return {**{name: value for name, value in spec.items() if name not in free}, "containers": containers}


def _autoscaler(obj: Json, old: Json | None) -> Iterator[FieldError]:
    spec = obj["spec"]
    least, most = spec["minReplicas"], spec.get("maxReplicas", 0)
    if most < 1:
        yield FieldError.invalid("spec.maxReplicas", most, "must be greater than 0")
    if most < least:
        yield FieldError.invalid("spec.maxReplicas", most, "must be greater than or equal to `minReplicas`")
    for name in ("kind", "name"):
        if not (spec.get("scaleTargetRef") or {}).get(name):
            yield FieldError.required(f"spec.scaleTargetRef.{name}")


def _selection_problems(selector: Json, labels: Json) -> Iterator[FieldError]:
    """Check that a workload's selector matches its pod template."""
    try:
        matches = LabelSelector.from_dict(selector).matches(labels)
    except SelectorError as error:
        yield FieldError.invalid("spec.selector", selector, str(error))
        return
    if not matches:
        text = "`selector` does not match template `labels`"
        yield FieldError("spec.template.metadata.labels", f"Invalid value: {quote(labels or None)}: {text}")


def _service(obj: Json, old: Json | None) -> Iterator[FieldError]:
    spec = obj["spec"]
    ports = spec.get("ports") or []
    if not ports and spec["type"] != "ExternalName" and spec.get("clusterIP") != "None":
        yield FieldError.required("spec.ports")
    for index, port in enumerate(ports):
        if len(ports) > 1 and not port.get("name"):
            yield FieldError.required(f"spec.ports[{index}].name")
        elif any(other.get("name") == port.get("name") for other in ports[:index]):
            yield FieldError(f"spec.ports[{index}].name", f'Duplicate value: "{port["name"]}"', "FieldValueDuplicate")
    yield from _port_problems(ports, "spec", "port")
    before = ((old or {}).get("spec") or {}).get("clusterIP")
    if before and spec.get("clusterIP") != before:
        yield FieldError.invalid("spec.clusterIPs[0]", spec.get("clusterIP"), "may not change once set")


def _data(obj: Json, old: Json | None) -> Iterator[FieldError]:
    for key in obj.get("data") or {}:
        if not re.fullmatch(r"[-._a-zA-Z0-9]+", key):
            yield FieldError.invalid(f"data[{key}]", key, _BAD_KEY)
    if old is not None and old.get("type") != obj.get("type"):
        yield FieldError.invalid("type", obj.get("type"), "field is immutable")
    if old is not None and old.get("immutable"):
        for field in ("data", "binaryData", "immutable"):
            if old.get(field) != obj.get(field):
                yield FieldError.forbidden(field, "field is immutable when `immutable` is set")


def _lease(obj: Json, old: Json | None) -> Iterator[FieldError]:
    spec = obj.get("spec") or {}
    if spec.get("leaseDurationSeconds", 1) <= 0:
        text = "must be greater than 0"
        yield FieldError.invalid("spec.leaseDurationSeconds", spec["leaseDurationSeconds"], text)
    if spec.get("leaseTransitions", 0) < 0:
        text = "must be greater than or equal to 0"
        yield FieldError.invalid("spec.leaseTransitions", spec["leaseTransitions"], text)


def _binding(obj: Json, old: Json | None) -> Iterator[FieldError]:
    if old is not None and old.get("roleRef") != obj.get("roleRef"):
        yield FieldError("roleRef", f"Invalid value: {quote(obj.get('roleRef'))}: cannot change roleRef")


def _event(obj: Json, old: Json | None) -> Iterator[FieldError]:
    about, namespace = (obj.get("involvedObject") or {}).get("namespace", ""), obj["metadata"]["namespace"]
    if about != namespace and (about or namespace != "default"):
        yield FieldError.invalid("involvedObject.namespace", about, "does not match event.namespace")


_CHECKS: dict[str, Callable[[Json, Json | None], Iterator[FieldError]]] = {
    "clusterrolebindings.rbac.authorization.k8s.io": _binding,
    "configmaps": _data,
    "cronjobs.batch": _cron_job,
    "daemonsets.apps": _workload,
    "deployments.apps": _workload,
    "horizontalpodautoscalers.autoscaling": _autoscaler,
    "jobs.batch": _job,
    "events": _event,
    "leases.coordination.k8s.io": _lease,
    "pods": _pod,
    "replicasets.apps": _workload,
    "rolebindings.rbac.authorization.k8s.io": _binding,
    "secrets": _data,
    "services": _service,
    "statefulsets.apps": _stateful_set,
}
