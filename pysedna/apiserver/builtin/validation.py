"""Validates built-in objects: frequent mistakes, and fields that must not change.

Intentionally incomplete. Messages and field paths are those of a real API server.
"""

from collections.abc import Callable, Iterator

from informers.errors import SelectorError
from informers.objects.selectors import LabelSelector
from pysedna.apiserver.store.failures import FieldProblem, quoted
from pysedna.apiserver.store.naming import BAD_LABEL, LABEL, label_problems
from pysedna.apiserver.store.types import Json, ResourceType

_POD_IMMUTABLE = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"
)
_CHANGEABLE = ("activeDeadlineSeconds", "schedulingGates", "tolerations")


def spec_problems(resource: ResourceType, obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    """Yield the problems with a built-in object, except those with its metadata."""
    check = _CHECKS.get(resource.qualified)
    return iter(()) if check is None else check(obj, old)


def _pod(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    yield from pod_spec_problems(obj["spec"], "spec")
    if old is not None:
        yield from _pod_change_problems(obj["spec"], old["spec"])


def _pod_change_problems(new: Json, old: Json) -> Iterator[FieldProblem]:
    for field in ("containers", "initContainers"):
        if len(new.get(field) or []) != len(old.get(field) or []):
            yield FieldProblem.forbidden(f"spec.{field}", "pod updates may not add or remove containers")
            return
    if not _keeps_tolerations(new, old):
        text = "existing toleration can not be modified except its tolerationSeconds"
        yield FieldProblem.forbidden("spec.tolerations", text)
    gates = [gate.get("name") for gate in old.get("schedulingGates") or ()]
    for index, gate in enumerate(new.get("schedulingGates") or ()):
        if gate.get("name") not in gates:
            text = f"only deletion is allowed, but found new scheduling gate '{gate.get('name', '')}'"
            yield FieldProblem.forbidden(f"spec.schedulingGates[{index}].name", text)
    before, after = _fixed_part(old), _fixed_part(new)
    changed = sorted(name for name in before.keys() | after.keys() if before.get(name) != after.get(name))
    if changed:
        yield FieldProblem.forbidden("spec", f"{_POD_IMMUTABLE}\nchanged: {', '.join(changed)}")


def _keeps_tolerations(new: Json, old: Json) -> bool:
    """Whether all tolerations are kept; only their tolerationSeconds may change."""
    before, after = (
        [{**each, "tolerationSeconds": None} for each in spec.get("tolerations") or ()] for spec in (old, new)
    )
    return all(each in after for each in before)


def _fixed_part(spec: Json) -> Json:
    """Return a pod spec without the fields that may change."""
    fixed = {name: value for name, value in spec.items() if name not in _CHANGEABLE}
    for field in ("containers", "initContainers"):
        fixed[field] = [{**container, "image": ""} for container in spec.get(field) or []]
    return fixed


def pod_spec_problems(spec: Json, path: str) -> Iterator[FieldProblem]:
    if not spec.get("containers"):
        yield FieldProblem.required(f"{path}.containers")
    names: list[str] = []
    for field in ("initContainers", "containers"):
        for index, container in enumerate(spec.get(field) or []):
            where = f"{path}.{field}[{index}]"
            name = container.get("name") or ""
            if not name:
                yield FieldProblem.required(f"{where}.name")
            elif not LABEL.fullmatch(name):
                yield FieldProblem.invalid(f"{where}.name", name, BAD_LABEL)
            elif name in names:
                yield FieldProblem(f"{where}.name", f'Duplicate value: "{name}"', "FieldValueDuplicate")
            names.append(name)
            if not container.get("image"):
                yield FieldProblem.required(f"{where}.image")
            yield from _port_problems(container.get("ports") or [], where, "containerPort")
    for index, volume in enumerate(spec.get("volumes") or []):
        name, where = volume.get("name") or "", f"{path}.volumes[{index}].name"
        if not name:
            yield FieldProblem.required(where)
        elif not LABEL.fullmatch(name):
            yield FieldProblem.invalid(where, name, BAD_LABEL)
    if spec.get("restartPolicy") not in ("Always", "OnFailure", "Never"):
        choices = ["Always", "OnFailure", "Never"]
        yield FieldProblem.unsupported(f"{path}.restartPolicy", spec.get("restartPolicy"), choices)


def _port_problems(ports: list[Json], path: str, field: str) -> Iterator[FieldProblem]:
    for index, port in enumerate(ports):
        number, where = port.get(field), f"{path}.ports[{index}].{field}"
        if not number:
            yield FieldProblem.required(where)
        elif not 0 < number < 65536:
            yield FieldProblem.invalid(where, number, "must be between 1 and 65535, inclusive")


def _workload(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    spec = obj["spec"]
    if spec["replicas"] < 0:
        yield FieldProblem.invalid("spec.replicas", spec["replicas"], "must be greater than or equal to 0")
    strategy = spec.get("strategy") or {}
    if strategy.get("type") == "Recreate" and strategy.get("rollingUpdate"):
        text = "may not be specified when strategy `type` is 'Recreate'"
        yield FieldProblem.forbidden("spec.strategy.rollingUpdate", text)
    template = spec.get("template") or {}
    labels = (template.get("metadata") or {}).get("labels") or {}
    selector = spec.get("selector")
    if not selector:
        yield FieldProblem.required("spec.selector")
    else:
        yield from _selection_problems(selector, labels)
    yield from label_problems(labels, "spec.template.metadata.labels")
    yield from pod_spec_problems(template.get("spec") or {"restartPolicy": "Always"}, "spec.template.spec")
    policy = (template.get("spec") or {}).get("restartPolicy", "Always")
    if policy in ("OnFailure", "Never"):
        yield FieldProblem.unsupported("spec.template.spec.restartPolicy", policy, ["Always"])
    if old is not None and old["spec"].get("selector") != selector:
        yield FieldProblem("spec.selector", f"Invalid value: {quoted(selector or None)}: field is immutable")


def _job(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    spec = obj["spec"]
    for name in ("parallelism", "completions", "backoffLimit", "activeDeadlineSeconds", "ttlSecondsAfterFinished"):
        if spec.get(name, 0) < 0:
            yield FieldProblem.invalid(f"spec.{name}", spec[name], "must be greater than or equal to 0")
    if spec["completionMode"] not in ("NonIndexed", "Indexed"):
        yield FieldProblem.unsupported("spec.completionMode", spec["completionMode"], ["Indexed", "NonIndexed"])
    if spec["completionMode"] == "Indexed" and "completions" not in spec:
        yield FieldProblem.required("spec.completions")
    template = spec["template"]
    labels = (template.get("metadata") or {}).get("labels") or {}
    yield from _selection_problems(spec.get("selector") or {}, labels)
    yield from label_problems(labels, "spec.template.metadata.labels")
    yield from pod_spec_problems(template["spec"], "spec.template.spec")
    if template["spec"]["restartPolicy"] == "Always":
        yield FieldProblem.required("spec.template.spec.restartPolicy", 'valid values: "OnFailure", "Never"')
    if old is not None:
        yield from _job_change_problems(spec, old["spec"])


def _job_change_problems(new: Json, old: Json) -> Iterator[FieldProblem]:
    completions = new.get("completions")
    indexed = new["completionMode"] == "Indexed"
    if indexed and completions != old.get("completions") and completions != new["parallelism"]:
        text = "can only be modified in tandem with spec.parallelism"
        yield FieldProblem.invalid("spec.completions", completions, text)
    changed = [name for name in ("completionMode", "managedBy", "selector") if new.get(name) != old.get(name)]
    if not indexed and completions != old.get("completions"):
        changed.append("completions")
    part = _lasting if old["suspend"] else dict
    if part(new["template"]) != part(old["template"]):
        changed.append("template")
    for name in changed:
        yield FieldProblem(f"spec.{name}", f"Invalid value: {quoted(new.get(name))}: field is immutable")


def _lasting(template: Json) -> Json:
    """Return the part of a pod template that must not change while its Job is suspended."""
    free = ("affinity", "containers", "nodeSelector", "schedulingGates", "tolerations")
    spec = template["spec"]
    containers = [{**container, "resources": None} for container in spec.get("containers") or ()]
    return {**{name: value for name, value in spec.items() if name not in free}, "containers": containers}


def _autoscaler(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    spec = obj["spec"]
    least, most = spec["minReplicas"], spec.get("maxReplicas", 0)
    if most < 1:
        yield FieldProblem.invalid("spec.maxReplicas", most, "must be greater than 0")
    if most < least:
        yield FieldProblem.invalid("spec.maxReplicas", most, "must be greater than or equal to `minReplicas`")
    for name in ("kind", "name"):
        if not (spec.get("scaleTargetRef") or {}).get(name):
            yield FieldProblem.required(f"spec.scaleTargetRef.{name}")


def _selection_problems(selector: Json, labels: Json) -> Iterator[FieldProblem]:
    """Check that a workload's selector matches its pod template."""
    try:
        matches = LabelSelector.from_dict(selector).matches(labels)
    except SelectorError as error:
        yield FieldProblem.invalid("spec.selector", selector, str(error))
        return
    if not matches:
        text = "`selector` does not match template `labels`"
        yield FieldProblem("spec.template.metadata.labels", f"Invalid value: {quoted(labels or None)}: {text}")


def _service(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    spec = obj["spec"]
    ports = spec.get("ports") or []
    if not ports and spec["type"] != "ExternalName" and spec.get("clusterIP") != "None":
        yield FieldProblem.required("spec.ports")
    for index, port in enumerate(ports):
        if len(ports) > 1 and not port.get("name"):
            yield FieldProblem.required(f"spec.ports[{index}].name")
    yield from _port_problems(ports, "spec", "port")
    before = ((old or {}).get("spec") or {}).get("clusterIP")
    if before and spec.get("clusterIP") != before:
        yield FieldProblem.invalid("spec.clusterIPs[0]", spec.get("clusterIP"), "may not change once set")


def _data(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    if old is not None and old.get("type") != obj.get("type"):
        yield FieldProblem.invalid("type", obj.get("type"), "field is immutable")
    if old is not None and old.get("immutable"):
        for field in ("data", "binaryData", "immutable"):
            if old.get(field) != obj.get(field):
                yield FieldProblem.forbidden(field, "field is immutable when `immutable` is set")


def _lease(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    spec = obj.get("spec") or {}
    if spec.get("leaseDurationSeconds", 1) <= 0:
        text = "must be greater than 0"
        yield FieldProblem.invalid("spec.leaseDurationSeconds", spec["leaseDurationSeconds"], text)
    if spec.get("leaseTransitions", 0) < 0:
        text = "must be greater than or equal to 0"
        yield FieldProblem.invalid("spec.leaseTransitions", spec["leaseTransitions"], text)


def _event(obj: Json, old: Json | None) -> Iterator[FieldProblem]:
    about, namespace = (obj.get("involvedObject") or {}).get("namespace", ""), obj["metadata"]["namespace"]
    if about != namespace and (about or namespace != "default"):
        yield FieldProblem.invalid("involvedObject.namespace", about, "does not match event.namespace")


_CHECKS: dict[str, Callable[[Json, Json | None], Iterator[FieldProblem]]] = {
    "configmaps": _data,
    "deployments.apps": _workload,
    "horizontalpodautoscalers.autoscaling": _autoscaler,
    "jobs.batch": _job,
    "events": _event,
    "leases.coordination.k8s.io": _lease,
    "pods": _pod,
    "replicasets.apps": _workload,
    "secrets": _data,
    "services": _service,
}
