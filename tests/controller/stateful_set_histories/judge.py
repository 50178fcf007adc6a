"""The state to which a round must converge once the faults have stopped. Pure."""

from collections.abc import Iterator

from informers import Object
from informers.objects.views import Json
from pysedna.controller.children.model.tracking import HELD_FOR
from tests.controller.histories.world import condition, describe
from tests.controller.stateful_set_histories.operator import DatabaseSpec, desired_spec
from tests.controller.stateful_set_histories.user import User
from tests.controller.stateful_set_histories.world import NAME, State, World, image, ordinal, revision, shared_fields


def is_waiting(world: World, spec: DatabaseSpec, state: State) -> bool:
    """Whether the StatefulSet has to be replaced, but a partition holds a rollout or would hold the new template."""
    assert state.stateful_set is not None
    stored, desired = state.stateful_set.to_dict()["spec"], desired_spec(world, spec)
    partition = spec.partition if "updateStrategy" in desired else shared_fields(state.stateful_set)["partition"]
    if not partition or _immutable_fields(stored) == _immutable_fields(desired):
        return False
    return bool(state.held_pods(partition)) or _template(stored) != _template(desired)


def differences(world: World, spec: DatabaseSpec, state: State) -> Iterator[str]:
    """Yield what has not converged yet. The fields that others set are left to `lost_fields`."""
    database, stateful_set = state.database, state.stateful_set
    if database is None or stateful_set is None or stateful_set.deletion_timestamp:
        yield "the Database or its StatefulSet is missing or is being deleted"
        return
    ready, waits = condition(database, "Ready"), is_waiting(world, spec, state)
    for obj in (database, stateful_set):
        if obj.get("status", {}).get("observedGeneration") != obj.generation:
            yield f"the generation of {describe(obj)} has not been observed"
    if waits and (ready.get("status") != "False" or "partition" not in ready["message"]):
        yield f"Ready does not say that the replacement waits for the partition: {ready}"
    if not waits and ready.get("status") != "True":
        yield f"the Database is not ready: {ready}"
    if not waits:
        stored, desired = _comparable(stateful_set.to_dict()["spec"]), _comparable(desired_spec(world, spec))
        for name in (name for name in desired if stored[name] != desired[name]):
            yield f"{name} of the StatefulSet is {stored[name]}, not {desired[name]}"
    yield from _of_pods(stateful_set, state)
    yield from _of_claims(stateful_set, state, None if waits else f"{spec.gibibytes}Gi")


def lost_fields(user: User, state: State) -> Iterator[str]:
    """Yield the problems of a converged state: what others have set or held back must have survived the round."""
    assert state.stateful_set is not None
    stored = shared_fields(state.stateful_set)
    for name, value in user.fields_of_others.items():
        if stored[name] != value:
            yield f"lost field: others have set {name}={value}, but it is {stored[name]}"
    for pod in state.pods:
        if (held := user.held_images.get(ordinal(pod), image(pod))) != image(pod):
            yield f"ignored partition: {describe(pod)} has the image {image(pod)} instead of {held}"


def remains(state: State) -> Iterator[str]:
    """Yield what has yet to be deleted after the Database was deleted."""
    for obj in state.objects():
        if obj is state.database or obj is state.stateful_set or obj.owner_references:
            yield f"{describe(obj)} still exists"


def _comparable(spec: Json) -> Json:
    """Return a spec in which defaults, the sizes of volumes and the annotations of others make no difference."""
    strategy = spec.get("updateStrategy", {})
    strategy = strategy | {"rollingUpdate": {"maxUnavailable": 1} | strategy.get("rollingUpdate", {})}
    defaulted = {"minReadySeconds": 0} | spec | ({"updateStrategy": strategy} if "updateStrategy" in spec else {})
    return defaulted | _immutable_fields(spec) | {"template": _template(spec)}


def _template(spec: Json) -> Json:
    return {"labels": spec["template"]["metadata"]["labels"], "image": image(spec["template"])}


def _immutable_fields(spec: Json) -> Json:
    """Return the fields that need a replacement. The size of a volume is not among them."""
    volumes = [each["metadata"]["name"] for each in spec["volumeClaimTemplates"]]
    fields = {name: spec[name] for name in ("selector", "serviceName", "podManagementPolicy")}
    return fields | {"volumeClaimTemplates": volumes}


def _of_pods(stateful_set: Object, state: State) -> Iterator[str]:
    spec, fields = stateful_set["spec"], shared_fields(stateful_set)
    if sorted(map(ordinal, state.pods)) != [*range(spec["replicas"])]:
        yield f"there are the pods {[pod.name for pod in state.pods]} for {spec['replicas']} replicas"
    for pod in state.pods:
        if pod.deletion_timestamp or condition(pod, "Ready").get("status") != "True":
            yield f"{describe(pod)} is not ready"
        if _owners(pod) != [stateful_set.uid] or HELD_FOR in pod.labels:
            yield f"{describe(pod)} is held, or has not been adopted"
        if ordinal(pod) >= fields["partition"] and revision(pod) != stateful_set["status"].get("updateRevision"):
            yield f"{describe(pod)} has not been updated"
        if pod["spec"]["subdomain"] != spec["serviceName"]:
            yield f"{describe(pod)} has the old serviceName"


def _of_claims(stateful_set: Object, state: State, size: str | None) -> Iterator[str]:
    spec, claims = stateful_set.to_dict()["spec"], {claim.name: claim for claim in state.claims}
    for claim in state.claims:
        if _owners(claim) not in ([], [stateful_set.uid]) and not claim.deletion_timestamp:
            yield f"{describe(claim)} is about to be deleted"
    for volume in _immutable_fields(spec)["volumeClaimTemplates"]:
        for name in (f"{volume}-{NAME}-{number}" for number in range(spec["replicas"])):
            if name not in claims:
                yield f"the claim {name} is missing"
            # After a quick scale-down and scale-up, Kubernetes may start a pod whose claim is already being deleted.
            elif not claims[name].deletion_timestamp:
                capacity = claims[name]["status"].get("capacity", {}).get("storage")
                if capacity is None or size not in (None, capacity):
                    yield f"the claim {name} has the capacity {capacity}, not {size}"


def _owners(obj: Object) -> list[str]:
    return [reference["uid"] for reference in obj.to_dict()["metadata"].get("ownerReferences", ())]
