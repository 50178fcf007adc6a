"""Builds the tables that `kubectl get` prints.

Built-in kinds have the same columns as in a real API server. Custom resources have the printer columns of their CRD.
"""

import time
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

from informers import Json, LabelSelector
from informers.objects import unix_time
from pysedna.testing.apiserver.registry.kinds import Kind
from pysedna.testing.apiserver.store.failures import quote

type Cells = list[Any]


class Heading(NamedTuple):
    """A column definition."""

    name: str
    type: str = "string"
    format: str = ""
    priority: int = 0
    description: str = ""


_NAME = Heading("Name", format="name", description="Name of the object, unique among its kind and namespace.")


def headings(kind: Kind) -> list[Json]:
    """Return the column definitions for a kind."""
    if kind.custom is not None:
        custom = [
            Heading(column.name, column.type, column.format, column.priority, column.description)
            for column in kind.custom.columns
        ]
        return [heading._asdict() for heading in (_NAME, *custom)]
    columns = _TABLES.get(kind.resource.qualified, _PLAIN)[0]
    return [_heading(column)._asdict() for column in columns.split("|")]


def cells(kind: Kind, obj: Json, *, now: float) -> Cells:
    """Return the cells of an object's row."""
    name = obj["metadata"]["name"]
    if kind.custom is not None:
        return [name, *(_column_value(column.type, column.path.find(obj), now) for column in kind.custom.columns)]
    columns, row = _TABLES.get(kind.resource.qualified, _PLAIN)
    rest = iter(row(obj, now))
    common = {"Name": name, "+Name": name, "Age": age(obj, now)}
    return [common[column] if column in common else next(rest) for column in columns.split("|")]


def _heading(text: str) -> Heading:
    """Parse a column description from `_TABLES`, such as `Name`, `Count:integer` or `+Node`.

    A leading "+" means that the column is shown only with -o wide.
    """
    name, _, type = text.lstrip("+").partition(":")
    if name == "Name":
        return _NAME._replace(priority=int(text.startswith("+")))
    return Heading(name, type or "string", priority=int(text.startswith("+")))


def _column_value(type: str, found: Sequence[Any], now: float) -> Any:
    """Return the cell for a printer column, given the values that its JSONPath found.

    The cell is the first value in `found`, or None if that value does not have the column's type. A column of type
    string accepts any value.
    """
    match type, found[0] if found else None:
        case _, None:
            return "<no value>" if found and type == "string" else None
        case "string", value:
            return value if isinstance(value, str) else quote(value)
        case "date", str(value):
            return _since(value, now)
        case _, bool(value):
            return value if type == "boolean" else None
        case "integer" | "number", int(value) | float(value):
            return int(value) if type == "integer" else value
    return None


def age(obj: Json, now: float) -> str:
    return _since(obj["metadata"].get("creationTimestamp"), now)


def _since(stamp: object, now: float) -> str:
    if not isinstance(stamp, str) or not stamp:
        return "<unknown>"
    since = unix_time(stamp, None)
    return "<invalid>" if since is None else human_duration(now - since)


def human_duration(seconds: float) -> str:
    """Format a duration like kubectl, in at most two units."""
    whole = int(seconds)
    if whole < -1:
        return "<invalid>"
    minutes, hours, days = whole // 60, whole // 3600, whole // 86400
    if whole < 120:
        return f"{max(whole, 0)}s"
    if minutes < 10:
        return _two(minutes, "m", whole % 60, "s")
    if minutes < 180:
        return f"{minutes}m"
    if hours < 8:
        return _two(hours, "h", minutes % 60, "m")
    if hours < 48:
        return f"{hours}h"
    if days < 8:
        return _two(days, "d", hours % 24, "h")
    if days < 730:
        return f"{days}d"
    return _two(days // 365, "y", days % 365, "d") if days < 2920 else f"{days // 365}y"


def _two(first: int, unit: str, second: int, smaller: str) -> str:
    return f"{first}{unit}{second}{smaller}" if second else f"{first}{unit}"


def _pod(pod: Json, now: float) -> Cells:
    metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    containers = status.get("containerStatuses") or []
    ready = sum(bool(container.get("ready")) for container in containers)
    restarts = sum(container.get("restartCount", 0) for container in containers)
    last = [
        finished
        for container in containers
        if (finished := ((container.get("lastState") or {}).get("terminated") or {}).get("finishedAt"))
    ]
    restarted = f"{restarts} ({_since(max(last), now)} ago)" if restarts and last else str(restarts)
    ratio = f"{ready}/{len(spec['containers'])}"
    wide = [status.get("podIP") or "<none>", spec.get("nodeName") or "<none>", "<none>", "<none>"]
    return [ratio, _pod_status(metadata, status), restarted, *wide]


def _pod_status(metadata: Json, status: Json) -> str:
    reason = status.get("reason") or status.get("phase") or "Unknown"
    running = False
    for container in reversed(status.get("containerStatuses") or []):
        state = container.get("state") or {}
        waiting, terminated = state.get("waiting") or {}, state.get("terminated")
        if waiting.get("reason"):
            reason = waiting["reason"]
        elif terminated is not None:
            code = (
                f"Signal:{terminated['signal']}"
                if terminated.get("signal")
                else f"ExitCode:{terminated.get('exitCode', 0)}"
            )
            reason = terminated.get("reason") or code
        elif container.get("ready") and "running" in state:
            running = True
    if reason == "Completed" and running:
        reason = "Running"
    if "deletionTimestamp" in metadata and status.get("phase") not in ("Failed", "Succeeded"):
        return "Unknown" if status.get("reason") == "NodeLost" else "Terminating"
    return str(reason)


def _template(spec: Json) -> Cells:
    containers = ((spec.get("template") or {}).get("spec") or {}).get("containers") or []
    selector = str(LabelSelector.from_dict(spec.get("selector") or {})) or "<none>"
    names, images = (",".join(str(container.get(field, "")) for container in containers) for field in ("name", "image"))
    return [names, images, selector]


def _deployment(obj: Json, now: float) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    counts = [f"{status.get('readyReplicas', 0)}/{spec['replicas']}"]
    counts += [str(status.get(field, 0)) for field in ("updatedReplicas", "availableReplicas")]
    return [*counts, *_template(spec)]


def _replica_set(obj: Json, now: float) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    counts = [spec["replicas"], status.get("replicas", 0), status.get("readyReplicas", 0)]
    return [*counts, *_template(spec)]


def _stateful_set(obj: Json, now: float) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    return [f"{status.get('readyReplicas', 0)}/{spec['replicas']}", *_template(spec)[:2]]


def _daemon_set(obj: Json, now: float) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    counts = "desiredNumberScheduled currentNumberScheduled numberReady updatedNumberScheduled numberAvailable"
    labels = ((spec.get("template") or {}).get("spec") or {}).get("nodeSelector") or {}
    nodes = ",".join(f"{name}={value}" for name, value in sorted(labels.items())) or "<none>"
    return [*(status.get(name, 0) for name in counts.split()), nodes, *_template(spec)]


def _job(obj: Json, now: float) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    parallelism = spec.get("parallelism", 0)
    desired = spec.get("completions", f"1 of {parallelism}" if parallelism > 1 else 1)
    start, end = (unix_time(status.get(name), None) for name in ("startTime", "completionTime"))
    duration = "" if start is None else human_duration((end or now) - start)
    return [_job_status(obj), f"{status.get('succeeded', 0)}/{desired}", duration, *_template(spec)]


def _job_status(obj: Json) -> str:
    conditions = (obj.get("status") or {}).get("conditions") or ()
    true = {condition["type"] for condition in conditions if condition["status"] == "True"}
    if "deletionTimestamp" in obj["metadata"] and not true & {"Complete", "Failed"}:
        return "Terminating"
    order = ("Complete", "Failed", "Suspended", "FailureTarget", "SuccessCriteriaMet")
    return next((type for type in order if type in true), "Running")


def _autoscaler(obj: Json, now: float) -> Cells:
    spec, status = obj["spec"], obj.get("status") or {}
    target = spec["scaleTargetRef"]
    metrics = ", ".join(_metric(metric) for metric in spec["metrics"])
    counts = [str(spec["minReplicas"]), str(spec["maxReplicas"]), str(status.get("currentReplicas", 0))]
    return [f"{target['kind']}/{target['name']}", metrics, *counts]


def _metric(metric: Json) -> str:
    """Format a metric as "current/target". The current value is always unknown in the embedded cluster."""
    about = metric.get(metric["type"][:1].lower() + metric["type"][1:]) or {}
    target = about.get("target") or {}
    utilization = target.get("averageUtilization")
    desired = target.get("averageValue") or target.get("value") if utilization is None else f"{utilization}%"
    name = about.get("name")
    return f"{name}: <unknown>/{desired}" if name else f"<unknown>/{desired}"


def _service(obj: Json, now: float) -> Cells:
    spec = obj["spec"]
    ports = [
        f"{port['port']}{':' + str(port['nodePort']) if port.get('nodePort') else ''}/{port.get('protocol', 'TCP')}"
        for port in spec.get("ports") or []
    ]
    external = spec.get("externalName") or ",".join(spec.get("externalIPs") or []) or "<none>"
    selector = ",".join(f"{key}={value}" for key, value in sorted((spec.get("selector") or {}).items()))
    address = spec.get("clusterIP") or "<none>"
    listed = ",".join(ports) or "<none>"
    return [spec["type"], address, external, listed, selector or "<none>"]


def _node(obj: Json, now: float) -> Cells:
    status, labels = obj.get("status") or {}, obj["metadata"].get("labels") or {}
    ready = next(
        (condition.get("status") for condition in status.get("conditions") or [] if condition.get("type") == "Ready"),
        None,
    )
    state = {"True": "Ready", None: "Unknown"}.get(ready, "NotReady")
    if (obj.get("spec") or {}).get("unschedulable"):
        state += ",SchedulingDisabled"
    prefix = "node-role.kubernetes.io/"
    roles = sorted(label.removeprefix(prefix) for label in labels if label.startswith(prefix))
    info = status.get("nodeInfo") or {}
    addresses = {address.get("type"): address.get("address", "") for address in status.get("addresses") or []}
    internal, external = (addresses.get(type, "<none>") for type in ("InternalIP", "ExternalIP"))
    fields = ("osImage", "kernelVersion", "containerRuntimeVersion")
    wide = [internal, external, *(info.get(field) or "<unknown>" for field in fields)]
    version = info.get("kubeletVersion", "")
    return [state, ",".join(roles) or "<none>", version, *wide]


def _event(obj: Json, now: float) -> Cells:
    about, source = obj.get("involvedObject") or {}, obj.get("source") or {}
    first = obj.get("firstTimestamp") or obj.get("eventTime")
    series = obj.get("series") or {}
    last = series.get("lastObservedTime") or obj.get("lastTimestamp") or first
    kind = (about.get("kind") or "").lower()
    component = source.get("component") or obj.get("reportingComponent") or ""
    count = series.get("count") or obj.get("count") or 1
    return [
        _since(last, now),
        obj.get("type", ""),
        obj.get("reason", ""),
        f"{kind}/{about['name']}" if about.get("name") else kind,
        about.get("fieldPath", ""),
        ", ".join(part for part in (component, source.get("host")) if part),
        (obj.get("message") or "").strip(),
        _since(first, now),
        str(count),
    ]


def _data(obj: Json, now: float) -> Cells:
    count = len(obj.get("data") or {}) + len(obj.get("binaryData") or {})
    kind = [obj["type"]] if obj["kind"] == "Secret" else []
    return [*kind, count]


def _definition(obj: Json, now: float) -> Cells:
    spec = obj["spec"]
    served = ",".join(version["name"] for version in spec["versions"] if version.get("served"))
    names = spec["names"]
    short = ",".join(names.get("shortNames") or [])
    return [spec["scope"], served, obj["metadata"]["creationTimestamp"], spec["group"], names["kind"], short, True]


_WIDE = "+Containers|+Images|+Selector"
type _Row = Callable[[Json, float], Cells]
_PLAIN: tuple[str, _Row] = ("Name|Age", lambda obj, now: [])
_WEBHOOKS: tuple[str, _Row] = ("Name|Webhooks:integer|Age", lambda obj, now: [len(obj.get("webhooks") or ())])
_TABLES: dict[str, tuple[str, _Row]] = {
    "configmaps": ("Name|Data:integer|Age", _data),
    "customresourcedefinitions.apiextensions.k8s.io": (
        "Name|Scope|Versions|Created At:date|+Group|+Kind|+ShortNames|+Established:boolean",
        _definition,
    ),
    "daemonsets.apps": (
        "Name|Desired:integer|Current:integer|Ready:integer|Up-to-date:integer|Available:integer|Node Selector|Age|"
        + _WIDE,
        _daemon_set,
    ),
    "deployments.apps": (f"Name|Ready|Up-to-date|Available|Age|{_WIDE}", _deployment),
    "events": ("Last Seen|Type|Reason|Object|+Subobject|+Source|Message|+First Seen|+Count|+Name", _event),
    "horizontalpodautoscalers.autoscaling": (
        "Name|Reference|Targets|MinPods|MaxPods|Replicas|Age",
        _autoscaler,
    ),
    "jobs.batch": (f"Name|Status|Completions|Duration|Age|{_WIDE}", _job),
    "leases.coordination.k8s.io": (
        "Name|Holder|Age",
        lambda obj, now: [(obj.get("spec") or {}).get("holderIdentity") or ""],
    ),
    "mutatingwebhookconfigurations.admissionregistration.k8s.io": _WEBHOOKS,
    "namespaces": ("Name|Status|Age", lambda obj, now: [(obj.get("status") or {}).get("phase", "")]),
    "nodes": (
        "Name|Status|Roles|Age|Version|+Internal-IP|+External-IP|+OS-Image|+Kernel-Version|+Container-Runtime",
        _node,
    ),
    "pods": ("Name|Ready|Status|Restarts|Age|+IP|+Node|+Nominated Node|+Readiness Gates", _pod),
    "replicasets.apps": (f"Name|Desired:integer|Current:integer|Ready:integer|Age|{_WIDE}", _replica_set),
    "secrets": ("Name|Type|Data:integer|Age", _data),
    "services": ("Name|Type|Cluster-IP|External-IP|Port(s)|Age|+Selector", _service),
    "statefulsets.apps": ("Name|Ready|Age|+Containers|+Images", _stateful_set),
    "validatingwebhookconfigurations.admissionregistration.k8s.io": _WEBHOOKS,
}


def table(kind: Kind, objects: Sequence[Json], metadata: Json, *, rows_hold: str, with_headings: bool = True) -> Json:
    """Return a Table with one row per object.

    :param rows_hold: which part of an object is embedded in the object's row: "Metadata", "Object" (the whole object)
        or "None"
    """
    now = time.time()
    rows = []
    for obj in objects:
        row: Json = {"cells": cells(kind, obj, now=now)}
        if rows_hold != "None":
            row["object"] = obj if rows_hold == "Object" else partial(obj)
        rows.append(row)
    columns = headings(kind) if with_headings else None
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": metadata,
        "columnDefinitions": columns,
        "rows": rows,
    }


def partial(obj: Json) -> Json:
    """Return the PartialObjectMetadata of an object."""
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": obj["metadata"]}
