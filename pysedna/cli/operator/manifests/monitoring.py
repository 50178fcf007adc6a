"""The PodMonitor and the alert rules of an operator, for the Prometheus Operator. Does no I/O.

All operators built on pysedna or controller-runtime export the same metrics. So every rule selects the label `job`,
which the Prometheus Operator sets to the namespace and name of the PodMonitor.
"""

import re
from collections.abc import Mapping, Sequence

from informers import GroupVersionKind, Json, ObjectKey
from pysedna.controller.children.model.tracking import LEFT_BEHIND
from pysedna.controller.reconciler.status import PROGRESS_REASONS

API_VERSION = "monitoring.coreos.com/v1"
_CONTROLLER = "{{ $labels.controller }}"


def pod_monitor(key: ObjectKey, selector: Mapping[str, str]) -> Json:
    """Return the PodMonitor `key`, which scrapes the pods with the labels in `selector`."""
    spec = {"selector": {"matchLabels": dict(selector)}, "podMetricsEndpoints": [{"port": "http"}]}
    return _manifest("PodMonitor", key, spec)


def prometheus_rule(key: ObjectKey, leases: Sequence[str], optional: Sequence[GroupVersionKind]) -> Json:
    """Return the alert rules for the pods that the PodMonitor `key` scrapes.

    :param leases: the name of the Lease of each Deployment
    :param optional: the kinds that the API server need not serve. Their caches may stay empty
    """
    job, progress = f'job="{key}"', "|".join(PROGRESS_REASONS)
    names = "|".join(re.escape(" ".join(kind)).replace("\\ ", " ") for kind in sorted(set(optional)))
    cache = f"{job},name!~`({names})( .*)?`" if optional else job
    objects = "sum by (job, controller, reason) (pysedna_objects{%s}) > 0"
    failed = f"{{{{ $value }}}} objects of {_CONTROLLER} have Ready=False with the reason {{{{ $labels.reason }}}}"
    rules = [
        _alert(
            "OperatorObjectStalled",
            objects % f'{job},stalled="true"',
            "1m",
            f"{failed}, and will not recover by themselves. The message of the condition says what to repair",
        ),
        _alert(
            "OperatorObjectFailing",
            objects % f'{job},stalled="false",ready="False",reason!~"{progress}"',
            "15m",
            f"{failed}. The message of the condition and the operator's log say why",
        ),
        _alert(  # a healthy watch may be silent for 10 minutes
            "OperatorCacheStale",
            f"max by (job, pod, name) (informer_lag_seconds{{{cache}}} > 600 or informer_synced{{{cache}}} == 0)",
            "5m",
            "{{ $labels.pod }} gets no updates of {{ $labels.name }}. Its log and its endpoint /readyz say why",
        ),
        *(
            _alert(
                "OperatorHasNoLeader",
                f'absent(leader_election_master_status{{{job},name="{lease}"}} == 1)',
                "5m",
                f"No replica holds the Lease {key.namespace}/{lease}, so nothing is reconciled",
            )
            | {"labels": {"severity": "critical", "job": str(key), "lease": lease}}
            for lease in leases
        ),
        _alert(
            "OperatorReconcileHangs",
            f"max by (job, pod, name) (workqueue_longest_running_processor_seconds{{{job}}}) > 300",
            "1m",
            "A reconcile of {{ $labels.name }} in {{ $labels.pod }} has been running for more than 5 minutes",
        ),
        # The long duration lets the first pass after a restart finish, and the window bridges a short recovery. A
        # standby has never reconciled anything, but its queues can hold keys from `Controller.enqueue`.
        _alert(
            "OperatorFallsBehind",
            f"max by (job, pod, name) (max_over_time(workqueue_oldest_item_age_seconds{{{job}}}[5m])) > 120 "
            f"unless max by (job, pod, name) (workqueue_work_duration_seconds_count{{{job}}}) == 0",
            "40m",
            "Objects of {{ $labels.name }} in {{ $labels.pod }} wait {{ $value | humanizeDuration }} for a worker. "
            "Pass a larger workers= to the controller, or reconcile less often",
        ),
        _alert(
            "OperatorChildrenLeftBehind",
            f"sum by (job, controller, kind) (pysedna_left_behind_children{{{job}}}) > 0",
            "5m",
            f"{_CONTROLLER} has kept {{{{ $value }}}} children of deleted objects. To list them, run: "
            f"kubectl get {{{{ $labels.kind }}}} --all-namespaces --selector {LEFT_BEHIND}",
        ),
    ]
    return _manifest("PrometheusRule", key, {"groups": [{"name": key.name, "rules": rules}]})


def _alert(name: str, expression: str, duration: str, summary: str) -> Json:
    rule = {"alert": name, "expr": expression, "for": duration}
    return rule | {"labels": {"severity": "warning"}, "annotations": {"summary": summary}}


def _manifest(kind: str, key: ObjectKey, spec: Json) -> Json:
    metadata = {"name": key.name, "namespace": key.namespace}
    return {"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}
