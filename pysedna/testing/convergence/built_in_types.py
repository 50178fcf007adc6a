"""Recognizes the built-in types that a CRD embeds, such as a pod template. All functions are pure.

An operator passes such a value on as a whole. So editing each of its hundreds of fields would use up the budget of
`assert_converges`, and show no more than editing one of them does.
"""

from informers import Json
from pysedna.testing.apiserver.builtin.types import fields

_CONTAINER: Json = {"name": "alpha", "image": "example.com/alpha:1"}
_POD: Json = {"containers": [_CONTAINER]}
_TEAM: Json = {"key": "team", "operator": "DoesNotExist"}
_SAMPLES: dict[str, Json] = {
    "core.v1.PodSpec": _POD,
    "core.v1.Container": _CONTAINER,
    "core.v1.Affinity": {
        "nodeAffinity": {
            "preferredDuringSchedulingIgnoredDuringExecution": [
                {"weight": 1, "preference": {"matchExpressions": [_TEAM]}}
            ]
        }
    },
    "core.v1.EnvFromSource": {"configMapRef": {"name": "alpha", "optional": True}},
    "core.v1.EnvVar": {"name": "ALPHA", "value": "1"},
    "core.v1.Lifecycle": {"preStop": {"exec": {"command": ["true"]}}},
    "core.v1.PersistentVolumeClaimSpec": {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    },
    "core.v1.PodSecurityContext": {"runAsUser": 1000},
    "core.v1.Probe": {"exec": {"command": ["true"]}},
    "core.v1.ResourceRequirements": {"limits": {"memory": "1Gi"}},
    "core.v1.SecurityContext": {"runAsUser": 1000},
    "core.v1.ServiceSpec": {"ports": [{"name": "alpha", "port": 80}]},
    "core.v1.Toleration": {"key": "team", "operator": "Exists"},
    "core.v1.TopologySpreadConstraint": {"maxSkew": 1, "topologyKey": "team", "whenUnsatisfiable": "ScheduleAnyway"},
    "core.v1.Volume": {"name": "alpha", "emptyDir": {}},
    "core.v1.VolumeMount": {"name": "alpha", "mountPath": "/alpha"},
    "batch.v1.JobSpec": {"template": {"spec": _POD | {"restartPolicy": "Never"}}},
}
_OF_OBJECTS = {"apiVersion", "kind", "metadata", "spec", "status"}


def sample(schema: Json) -> Json | None:
    """Return a small valid value if `schema` describes a built-in type, and otherwise None.

    A CRD has no names of types. A schema matches a type if it has no other fields, and lacks at most a quarter of the
    type's fields, as it does if it comes from an older Kubernetes.
    """
    names = (schema.get("properties") or {}).keys()
    if "spec" in names and names <= _OF_OBJECTS:
        spec = sample(schema["properties"]["spec"])
        return spec and {"spec": spec}
    for type_, value in _SAMPLES.items() if names else ():
        known = (fields(type_) or {}).keys()
        if names <= known and 4 * len(names) >= 3 * len(known):
            return value
    return None
