"""The steps of the demo that ship a good model, and then a bad model, to a fleet of sites.

The steps apply the manifests in `examples/rollout`. The workers run as processes on this machine, download their models
from a web server, and really crash on the bad model. The checks do not rely on the Model's status: the steps replay the
events of the pods to find out which sites were down, and ask each worker which model it serves.
"""

import json
import sys
from collections.abc import Iterable, Mapping, Sequence, Set
from contextlib import closing
from functools import partial
from http.client import HTTPConnection
from typing import Any

from informers import Object, yaml
from pysedna.sedna.demo.errors import StepFailed
from pysedna.sedna.demo.history import History, ObservedEvent, is_crashing, is_ready
from pysedna.sedna.demo.learning import EXAMPLES
from pysedna.sedna.demo.story import Step, Story

EXAMPLE = EXAMPLES / "rollout"
IMAGES = {"features": [sys.executable, str(EXAMPLE / "extractor.py")]}
SITES = tuple(f"site-{number}" for number in range(1, 6))
LIMIT = 2  # the annotation sedna.io/max-unavailable in fleet.yaml
MODEL, PORT = "features", 6000
WORKER_LABELS = {"featureextractionservice.sedna.io/worker-type": "fe"}


def good_model_is_shipped(story: Story) -> str:
    """Start a service at each site, and edit the URL of their Model. Check that the sites are replaced in waves."""
    story.note(f"starting {len(SITES)} sites with model v1")
    _start_fleet(story)
    _check_served(story, "v1")
    mark = story.recorder.query(History.mark)
    _ship(story, "v2", expected="Complete")
    _check_served(story, "v2")
    most = check_waves(story.recorder.query(lambda seen: sites_down(seen.events, mark)))
    return f"all {len(SITES)} sites serve it; 1 went first, then at most {most} at a time"


def bad_model_is_stopped(story: Story) -> str:
    """Ship a model that crashes the worker. Check that the rollout halts at one site, and that this site goes back."""
    mark = story.recorder.query(History.mark)
    _ship(story, "v3", expected="Halted")
    _check_served(story, "v2")
    site = check_one_site_hit(story.recorder.query(lambda seen: sites_down(seen.events, mark)))
    story.wait_for(
        f"the status of {site} to say that the site went back",
        lambda seen: seen.status("FeatureExtractionService", site).get("reason") == "RolledBack",
    )
    return f"only {site} got it, and went back; all {len(SITES)} sites serve v2"


STEPS = (
    Step("Ship a model to five sites", good_model_is_shipped),
    Step("Ship a model that crashes", bad_model_is_stopped),
)


def sites_down(events: Sequence[ObservedEvent], mark: int) -> list[Set[str]]:
    """Return the sites without a ready worker, for each change of these sites since the position `mark` in `events`."""
    serving: dict[str, str] = {}  # the sites of the ready workers, by the UIDs of their pods
    moments: list[Set[str]] = [set()]
    for position, (_, type, pod) in enumerate(events):
        if pod.kind != "Pod" or not WORKER_LABELS.items() <= pod.labels.items():
            continue
        serving.pop(pod.uid, None)
        if type != "DELETED" and is_ready(pod):
            serving[pod.uid] = pod["spec"]["nodeName"]
        if position >= mark and (down := set(SITES) - set(serving.values())) != moments[-1]:
            moments.append(down)
    return moments[1:]


def check_waves(moments: Sequence[Set[str]]) -> int:
    """Check the result of `sites_down` for a good model, and return the most sites that were down at a time."""
    if len(first_wave := max(moments[:2], key=len, default=set())) != 1:
        raise StepFailed(f"expected one site in the first wave, found {_names(first_wave)}")
    if len(most := max(moments, key=len)) > LIMIT:
        raise StepFailed(f"expected at most {LIMIT} sites to be down at a time, found {_names(most)}")
    return len(most)


def check_one_site_hit(moments: Sequence[Set[str]]) -> str:
    """Check the result of `sites_down` for a bad model, and return the only site that was down."""
    if len(hit := {site for down in moments for site in down}) != 1:
        raise StepFailed(f"expected the bad model to stop one site, found {_names(hit)}")
    return hit.pop()


def _start_fleet(story: Story) -> None:
    _create(story, yaml.load_all((EXAMPLE / "store.yaml").read_bytes()))
    story.wait_for("the store of models to be ready", lambda seen: (pod := seen.get("Pod", "store")) and is_ready(pod))
    model, *services = yaml.load((EXAMPLE / "fleet.yaml").read_bytes())["items"]
    _create(story, [{**model, "spec": {**model["spec"], "url": _url(story, "v1")}}, *services])
    complete = {"progress": f"{len(SITES)}/{len(SITES)}", "phase": "Complete"}.items()
    story.wait_for(
        "all sites to start", lambda seen: complete <= seen.status("Model", MODEL).get("rollout", {}).items()
    )


def _create(story: Story, manifests: Iterable[Mapping[str, Any]]) -> None:
    for manifest in manifests:
        metadata = {**manifest["metadata"], "namespace": story.namespace}
        story.client.resource(manifest["apiVersion"], manifest["kind"]).create({**manifest, "metadata": metadata})


def _url(story: Story, version: str) -> str:
    return f"http://store.{story.namespace}:8000/{version}.json"


def _ship(story: Story, version: str, *, expected: str) -> None:
    """Edit the Model, and show the progress until the rollout has ended and all sites have a ready worker."""
    story.note(f"changing the URL of Model {MODEL} to {version}.json")
    edited = story.resource("Model").patch(story.key(MODEL), {"spec": {"url": _url(story, version)}})

    def news(seen: History, shown: str) -> tuple[str, str] | None:
        if (rollout := _rollout(seen, edited["metadata"]["generation"])) is None:
            return None
        down = set(SITES) - _workers(seen).keys()
        crashing = {pod["spec"]["nodeName"] for pod in seen.live("Pod", WORKER_LABELS) if is_crashing(pod)}
        text = f"{rollout['phase']}: {rollout['progress']} sites serve {version}"
        text += f"; {_names(crashing)} crashes" if crashing else f"; {_names(down)} down" if down else ""
        return (text, "Running" if down else rollout["phase"]) if text != shown else None

    text, phase = "", "Running"
    while phase == "Running":
        text, phase = story.wait_for(f"the rollout of {version} to go on", partial(news, shown=text))
        story.note(text)
    if phase != expected:
        raise StepFailed(f"expected the rollout of {version} to be {expected}, found {phase}")


def _rollout(seen: History, generation: int) -> Mapping[str, Any] | None:
    """Return the Model's `status.rollout`, or None if the status does not describe this generation of the Model."""
    status = seen.status("Model", MODEL)
    observed = {each["type"]: each.get("observedGeneration") for each in status.get("conditions", ())}
    return status.get("rollout") if observed.get("RolledOut") == generation else None


def _workers(seen: History) -> dict[str, Object]:
    return {pod["spec"]["nodeName"]: pod for pod in seen.live("Pod", WORKER_LABELS) if is_ready(pod)}


def _check_served(story: Story, version: str) -> None:
    workers = story.wait_for(
        "a ready worker at each site", lambda seen: found if len(found := _workers(seen)) == len(SITES) else None
    )
    for site, pod in workers.items():
        try:
            with closing(HTTPConnection(pod["status"]["podIP"], PORT, timeout=story.timeout)) as connection:
                connection.request("POST", "/", json.dumps({"data": [0.1, 0.2, 0.3, 0.4]}))
                served = json.load(connection.getresponse())["version"]
        except OSError as error:
            raise StepFailed(f"the worker of {site} does not answer: {error}") from None
        if served != version:
            raise StepFailed(f"expected {site} to serve {version}, found {served}")


def _names(sites: Set[str]) -> str:
    return ", ".join(sorted(sites)) or "none"
