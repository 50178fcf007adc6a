"""The steps of the demo that train a model and use it. Their pods run real programs.

The steps apply the manifests in `examples/`. The workers run as processes on this machine.
"""

import re
import subprocess
import sys
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from informers import Object, yaml
from pysedna.sedna.demo.errors import StepFailed
from pysedna.sedna.demo.history import History, is_ready, is_running
from pysedna.sedna.demo.story import Sites, Step, Story

EXAMPLES = Path(__file__).parent / "examples"
FEDERATED, JOINT = EXAMPLES / "federated_learning", EXAMPLES / "joint_inference"
IMAGES = {
    "aggregator": [sys.executable, str(FEDERATED / "aggregator.py")],
    "trainer": [sys.executable, str(FEDERATED / "trainer.py")],
    "big-model": [sys.executable, str(JOINT / "cloud.py")],
    "small-model": [sys.executable, str(JOINT / "edge.py")],
}
"""The command that runs in place of each container image of the examples."""

JOB, SERVICE = "faults", "fault-detection"
TRAINER = f"{JOB}-train-1"
START = "last-trainer-may-start"
QUESTIONS = 1800


def prepare(directory: Path) -> Sites:
    """Copy the example data to the cluster's nodes, which keep their files in `directory`. Raises StepFailed."""
    *alone, small = _accuracies(_run(FEDERATED / "prepare.py", str(directory)))
    return Sites(directory, alone, small)


def model_is_trained(story: Story) -> str:
    """Train a model on three nodes, and delete a trainer during the training.

    Check that the resulting model is better than any model that a single node can train alone.
    """
    assert story.sites is not None
    alone = story.sites.alone
    _apply(story, FEDERATED / "job.yaml", _hold_back_last_trainer)
    old = story.wait_for(f"pod {TRAINER} to run", _running_trainer)
    story.note(f"deleting pod {TRAINER} during the training")
    story.resource("Pod").delete(old.key, uid=old.uid)
    story.wait_for(f"pod {TRAINER} to be replaced and run", partial(_running_trainer, unlike=old.uid))
    story.client.resource("v1", "ConfigMap").create({"metadata": {"name": START, "namespace": story.namespace}})
    story.wait_for("the training to end", _is_trained)
    together = _accuracies(_log(story, f"{JOB}-aggregation-0"))[-1]
    if together < max(alone) + 0.2:
        raise StepFailed(
            f"expected a better model than those of single nodes ({_format_accuracies(alone)}), got {together:.2f}"
        )
    return f"accuracy {together:.2f}; each node alone: {_format_accuracies(alone)}"


def service_answers(story: Story) -> str:
    """Send all test data to the inference service.

    When the service's small model is unsure about a request (a hard example), it passes the request on to the newly
    trained model. Check the accuracy, and check that the status counts both the requests and the hard examples.
    """
    assert story.sites is not None
    _apply(story, JOINT / "service.yaml")
    story.wait_for("the big model to be ready", partial(_ready_pod, type="cloud"))
    edge = story.wait_for("the small model to be ready", partial(_ready_pod, type="edge"))
    test = f"{story.sites.directory}/nodes/cloud/models/faults/test.npz"
    [accuracy] = _accuracies(_run(JOINT / "ask.py", edge["status"]["podIP"], test))
    hard = story.wait_for(f"the status to count {QUESTIONS} answers", _counters)["hardExampleNumber"]
    if not 0 < hard < QUESTIONS or accuracy < story.sites.small + 0.05:
        raise StepFailed(f"accuracy {accuracy:.2f}, small model alone: {story.sites.small:.2f}; {hard} passed on")
    return f"accuracy {accuracy:.2f}; small model alone: {story.sites.small:.2f}; {hard} of {QUESTIONS} passed on"


STEPS = (
    Step("Train a model on three nodes", model_is_trained),
    Step("Serve it beside a small model", service_answers),
)


def _apply(story: Story, file: Path, change: Callable[[dict[str, Any]], None] = lambda manifest: None) -> None:
    for manifest in yaml.load_all(file.read_bytes()):
        manifest["metadata"]["namespace"] = story.namespace
        change(manifest)
        story.resource(manifest["kind"]).create(manifest)


def _hold_back_last_trainer(manifest: dict[str, Any]) -> None:
    """Keep the last trainer from starting, by making it depend on a ConfigMap that does not exist yet.

    The demo deletes another trainer's pod and waits for its replacement, and the training must not finish before that.
    The training needs all trainers to make progress, so it cannot finish while the last trainer has not started.
    """
    if manifest["kind"] == "FederatedLearningJob":
        pod = manifest["spec"]["trainingWorkers"][-1]["template"]["spec"]
        pod["containers"] = [
            {**container, "envFrom": [{"configMapRef": {"name": START}}]} for container in pod["containers"]
        ]


def _run(program: Path, *arguments: str) -> str:
    done = subprocess.run([sys.executable, str(program), *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        raise StepFailed(
            f"{program.name} failed: {(done.stderr.strip().splitlines() or [f'exit code {done.returncode}'])[-1]}"
        )
    return done.stdout


def _format_accuracies(accuracies: Sequence[float]) -> str:
    return ", ".join(f"{accuracy:.2f}" for accuracy in accuracies)


def _accuracies(output: str) -> list[float]:
    return [float(found) for found in re.findall(r"accuracy (\d\.\d+)", output)]


def _log(story: Story, pod: str) -> str:
    return story.client.logs(f"{story.namespace}/{pod}")


def _is_trained(seen: History) -> bool:
    return seen.status("FederatedLearningJob", JOB).get("phase") == "Succeeded"


def _running_trainer(seen: History, unlike: str | None = None) -> Object | None:
    pod = seen.get("Pod", TRAINER)
    return pod if pod is not None and is_running(pod) and pod.uid != unlike else None


def _ready_pod(seen: History, type: str) -> Object | None:
    labels = {"jointinferenceservice.sedna.io/name": SERVICE, "jointinferenceservice.sedna.io/worker-type": type}
    return next(filter(is_ready, seen.live("Pod", labels)), None)


def _counters(seen: History) -> dict[str, int] | None:
    """Return the counters in the service's status, or None if they do not include all test requests yet."""
    metrics = seen.status("JointInferenceService", SERVICE).get("metrics", ())
    counters = {metric["key"]: int(metric["value"]) for metric in metrics if metric["key"].endswith("Number")}
    return counters if counters.get("inferenceNumber") == QUESTIONS else None
