"""Runs service.yaml on process nodes, scores the models, cuts off the cloud, and ships a new model.

With --serve, it only starts the service, and keeps it running for your own questions.
"""

import argparse
import json
import logging
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import openai
import yaml
from rich.console import Console
from rich.progress import track

from pysedna import Client, Object
from pysedna.testing import LocalCluster, ProcessOptions

HERE = Path(__file__).resolve().parent
PYSEDNA = [sys.executable, "-m", "pysedna"]
IMAGES = {"transformers": ["transformers"], "edge-server": ["python", str(HERE / "edge_server.py")]}
SEDNA = "sedna.io/v1alpha1"
WAITS = ("WorkersUnavailable", "Downloading", "WaitingForWave")  # the reasons that need no attention
NEW_MODEL = "HuggingFaceTB/SmolLM2-360M-Instruct"
# Each line has a question, and the words of which a right answer contains one.
QUESTIONS = dict(re.findall(r"(.*\?) (.*)", (HERE / "questions.txt").read_text()))

console = Console(markup=False, highlight=False, soft_wrap=True)


@dataclass
class Service:
    """The JointInferenceService of service.yaml. `directory` has the files of the nodes."""

    client: Client
    kubeconfig: str
    directory: Path
    last_shown: str = ""

    def status(self) -> dict[str, Any]:
        return dict(self.client.resource(SEDNA, "JointInferenceService").get("default/chat").get("status", {}))

    def pods(self, worker: str) -> list[Object]:
        selector = f"jointinferenceservice.sedna.io/worker-type={worker}"
        return list(self.client.resource("v1", "Pod").list(label_selector=selector))

    def api(self, worker: str) -> openai.OpenAI:
        """A client for the worker "edge" or "cloud"."""
        spec = self.client.resource("v1", "Service").get(f"default/chat-{worker}")["spec"]
        address = spec["clusterIP"], spec["ports"][0]["port"]
        self.wait_until(lambda: is_listening(*address))
        return openai.OpenAI(base_url="http://{}:{}/v1".format(*address), api_key="unused", max_retries=0)

    def wait_until(self, is_done: Callable[[], bool]) -> None:
        """Print each change of the status, and the progress of downloads. Exits if a worker fails."""
        with console.status("") as spinner:
            while True:
                done, status = is_done(), self.status()
                line = "Running" if is_running(status) else status.get("message")
                if line and line != self.last_shown:
                    console.print(f"  {line}", style="dim")
                    self.last_shown = line
                if status.get("failed") or status.get("reason") not in (None, *WAITS):
                    sys.exit(f"A worker cannot start. The logs of the pods and the manager are in {self.directory}.")
                if done:
                    return
                sizes = (f"{node.name} {megabytes(node / 'var')} MB" for node in sorted(self.directory.glob("nodes/*")))
                spinner.update(f"models on the nodes: {', '.join(sizes)}")
                time.sleep(1)

    def metrics(self, answers: int) -> dict[str, str]:
        """The counters in the status, as soon as they include this many answers."""

        def counted(service: Object | None) -> bool:
            total = {"key": "inferenceNumber", "value": str(answers)}
            return service is not None and total in service["status"].get("metrics", ())

        self.client.resource(SEDNA, "JointInferenceService").wait_until("default/chat", counted, 60)
        return {metric["key"]: metric["value"] for metric in self.status()["metrics"]}

    @contextmanager
    def cloud_cut_off(self) -> Iterator[None]:
        """Let the cloud worker's Service select no pod. It is paused meanwhile, or the manager would repair it."""
        services = self.client.resource("v1", "Service")
        cloud = services.get("default/chat-cloud")

        def set_cut(value: str | None) -> None:
            paused = {"annotations": {"pysedna.io/paused": value}}
            services.patch(cloud.key, {"metadata": paused, "spec": {"selector": {"cut-off": value}}})

        set_cut("true")
        self.wait_until(lambda: not is_listening(cloud["spec"]["clusterIP"], 5000))
        yield
        set_cut(None)
        self.wait_until(lambda: is_listening(cloud["spec"]["clusterIP"], 5000))

    def ship(self, repository: str) -> None:
        """Edit the Model of the edge worker, and wait until a new pod has replaced the old one."""
        [old] = self.pods("edge")
        self.client.resource(SEDNA, "Model").patch("default/small", {"spec": {"url": f"hf://{repository}"}})
        self.wait_until(lambda: all(pod.uid != old.uid for pod in self.pods("edge")) and is_running(self.status()))


def is_running(status: dict[str, Any]) -> bool:
    return any((each["type"], each["status"]) == ("Running", "True") for each in status.get("conditions", ()))


def is_listening(host: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, port)) == 0


def megabytes(directory: Path) -> int:
    # du tolerates files that are renamed while it counts.
    output = subprocess.run(["du", "-sm", directory], capture_output=True, text=True, check=False).stdout
    return int(output.split()[0]) if output else 0


@contextmanager
def running_service(directory: Path) -> Iterator[Service]:
    """Start two nodes and the Sedna manager, apply service.yaml, and wait until both workers are ready."""
    options = ProcessOptions(images=IMAGES, directory=directory, allow_root=True)
    with LocalCluster(nodes=["cloud", "edge-1"], processes=True, process_options=options) as cluster:
        cluster.install_crds(yaml.safe_load_all(subprocess.check_output([*PYSEDNA, "crds"])))
        with running_manager(cluster.kubeconfig, directory / "manager.log"):
            for manifest in manifests():
                cluster.client.resource(manifest["apiVersion"], manifest["kind"]).create(manifest)
            service = Service(cluster.client, cluster.kubeconfig, directory)
            service.wait_until(lambda: is_running(service.status()))
            yield service


@contextmanager
def running_manager(kubeconfig: str, log: Path) -> Iterator[None]:
    """The nodes have no local controllers, so the edge worker reports directly to the manager."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    command = [*PYSEDNA, "manager", "--kubeconfig", kubeconfig, "--no-leader-elect", "--http", ""]
    command += ["--edge", address, "--edge-any-client", "--local-controller-server", f"http://{address}"]
    with log.open("w") as output, subprocess.Popen(command, stdout=output, stderr=output) as manager:
        try:
            yield
        finally:
            manager.terminate()


def manifests() -> Iterator[dict[str, Any]]:
    """The objects of the example. The workers get this shell's settings for the hub and for PyTorch's threads."""
    passed_on = re.compile(r"HF_ENDPOINT|(?i:https_proxy)|OMP_NUM_THREADS")
    variables = [{"name": name, "value": value} for name, value in os.environ.items() if passed_on.fullmatch(name)]
    files = [(HERE / name).read_text() for name in ("service.yaml", "edge-service.yaml")]
    for manifest in yaml.safe_load_all("---\n".join(files)):
        manifest["metadata"]["namespace"] = "default"
        if manifest["kind"] == "JointInferenceService":
            for worker in manifest["spec"].values():
                worker["template"]["spec"]["containers"][0].setdefault("env", []).extend(variables)
        yield manifest


def ask(api: openai.OpenAI, question: str, model: str = "chat", **options: Any) -> Any:
    messages = [{"role": "user", "content": question}]
    return api.chat.completions.create(model=model, messages=messages, max_tokens=48, temperature=0, **options)


def score(title: str, api: openai.OpenAI, model: str = "chat") -> None:
    """Ask all questions, and print how many answers are right."""
    right = 0
    for question in track(QUESTIONS, f"  {title}", console=console, transient=True, disable=not console.is_terminal):
        answer = ask(api, question, model).choices[0].message.content
        right += any(re.search(rf"\b{word}\b", answer, re.IGNORECASE) for word in QUESTIONS[question].split(", "))
    console.print(f"  {title}: {right} of {len(QUESTIONS)} right ({right / len(QUESTIONS):.0%})")


def show_answer(api: openai.OpenAI, question: str) -> None:
    completion = ask(api, question)
    console.print(f"  {question} {completion.choices[0].message.content} ({completion.model})")


def serve(directory: Path) -> None:
    console.print("Start the service. The first run downloads 1 GB of models.", style="bold")
    with running_service(directory) as service:
        url = service.api("edge").base_url
        question = {"model": "chat", "messages": [{"role": "user", "content": "Who composed The Magic Flute?"}]}
        console.print(f"The edge serves the OpenAI chat API at {url} until you press Ctrl-C.", style="bold")
        console.print(f"  curl {url}chat/completions --json '{json.dumps(question)}'")
        console.print("To look at the service or to ship another model with kubectl:", style="bold")
        console.print(f"  export KUBECONFIG={service.kubeconfig}")
        with suppress(KeyboardInterrupt):
            threading.Event().wait()
    console.print("The service has stopped.")


def demonstrate(directory: Path) -> None:
    total = len(QUESTIONS)
    console.print("1. Start the service. The first run downloads 1 GB of models.", style="bold")
    with running_service(directory) as service:
        edge, cloud = service.api("edge"), service.api("cloud")

        console.print(f"2. Ask {total} questions at the edge, and then in the cloud.", style="bold")
        score("both models", edge)
        passed_on = int(service.metrics(total)["hardExampleNumber"])
        console.print(f"  passed on to the cloud: {passed_on} of {total} ({passed_on / total:.0%})")
        score("large model alone", cloud, cloud.models.list().data[0].id)

        console.print("3. Cut off the cloud, and ask at the edge again.", style="bold")
        with service.cloud_cut_off():
            score("small model alone", edge)
        for key, value in service.metrics(2 * total).items():
            console.print(f"  status.metrics: {key} = {value}")

        console.print(f"4. Edit the Model of the edge to hf://{NEW_MODEL}.", style="bold")
        show_answer(edge, "Who directed the film Jaws?")
        service.ship(NEW_MODEL)
        show_answer(service.api("edge"), "Who directed the film Jaws?")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path, help="the nodes keep their files here, for the next run")
    parser.add_argument("--serve", action="store_true", help="keep the service running instead of scoring it")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as after Ctrl-C
    logging.disable(logging.WARNING)  # the nodes warn of each failed probe while a model loads
    try:
        (serve if arguments.serve else demonstrate)(arguments.directory.resolve())
    except KeyboardInterrupt:
        sys.exit(130)
