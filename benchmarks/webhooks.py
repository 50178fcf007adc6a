"""What a mutating webhook costs, in pysedna and in kopf. The programs are in peers/.

The benchmark sends the requests itself, as an API server would, and checks the patch in every response.
"""

import base64
import json
import ssl
import tempfile
import uuid
from contextlib import closing
from functools import partial
from http import HTTPStatus
from http.client import HTTPSConnection
from typing import Any

from operators import KOPF, OURS, builds
from pods import create_pods
from process import TIMEOUT, Process
from programs import PEERS
from report import Figures, Table
from setting import Setting

from pysedna.testing.control_plane.certificate import self_signed
from pysedna.testing.control_plane.ports import free_ports

CPU = "CPU ms per request"
HOST, PATHS = "127.0.0.1", {KOPF: "/add_label", OURS: "/mutate--v1-pod"}
PATCH = [{"op": "add", "path": "/metadata/labels/checked", "value": "yes"}]
COUNT, WARM_UP = 1000, 20

ABOUT = """
A webhook adds a label to a pod of about 7 KB. Each library runs its own HTTPS server, and gets {count:,} requests, one
after the other on one connection. Both handlers are plain functions, which the libraries call on a thread. The CPU time
is that of the webhook's process, without its start and its first {warm_up} requests.
"""


def compare(setting: Setting) -> Table:
    """Measure both webhooks with the same request."""
    cluster, count = setting.cluster, setting.size(COUNT)
    table = Table("A webhook", ABOUT.format(count=count, warm_up=WARM_UP))
    table.builds = builds(setting.programs, PATHS)
    namespace = cluster.new_namespace()
    create_pods(cluster, namespace, 1)
    pod = json.loads(cluster.client.raw("GET", f"/api/v1/namespaces/{namespace}/pods/pod-00000"))
    table.measure({row: partial(measure, setting, row, pod, count) for row in PATHS}, setting.rounds)
    return table


def measure(setting: Setting, row: str, pod: dict[str, Any], count: int) -> Figures:
    """Start the webhook of a library, and let it review the creation of `pod` `count` times."""
    programs, namespace, port, body = setting.programs, pod["metadata"]["namespace"], free_ports(1)[0], _review(pod)
    with tempfile.TemporaryDirectory(dir=setting.cluster.folder) as folder:
        tls = ssl.create_default_context(cafile=self_signed(folder, HOST)[0])
        serving = (f"--webhook-cert-dir={folder}", f"--webhook-address={HOST}:{port}")
        command = (
            programs.kopf_operator(PEERS / "label_with_kopf.py", namespace)
            if row == KOPF
            else programs.operator(PEERS / "label.py", namespace, *serving)
        )
        with (
            Process(command, setting.cluster.kubeconfig, CERTIFICATES=folder, PORT=str(port)) as webhook,
            closing(HTTPSConnection(HOST, port, timeout=TIMEOUT, context=tls)) as connection,
        ):
            webhook.wait_until(partial(_connect, connection), "it listened")
            webhook.wait_until_idle()

            def cpu_after(requests: int) -> float:
                for _ in range(requests):
                    connection.request("POST", PATHS[row], body, {"Content-Type": "application/json"})
                    response = connection.getresponse()
                    check(response.status, response.read())
                return webhook.cpu()

            before = cpu_after(WARM_UP)
            return {CPU: 1000 * (cpu_after(count) - before) / count}


def check(status: int, body: bytes) -> None:
    """Raise RuntimeError unless a response admits the pod and only adds the label."""
    response = json.loads(body)["response"] if status == HTTPStatus.OK else {}
    if not response.get("allowed") or json.loads(base64.b64decode(response.get("patch", "")) or "[]") != PATCH:
        raise RuntimeError(f"the webhook did not add the label: it responded with status {status} and {body!r}")


def _connect(connection: HTTPSConnection) -> bool:
    try:
        connection.connect()
    except ConnectionRefusedError:
        return False
    return True


def _review(pod: dict[str, Any]) -> bytes:
    request = {
        "uid": str(uuid.uuid4()),
        "kind": {"group": "", "version": "v1", "kind": "Pod"},
        "resource": {"group": "", "version": "v1", "resource": "pods"},
        "name": pod["metadata"]["name"],
        "namespace": pod["metadata"]["namespace"],
        "operation": "CREATE",
        "userInfo": {"username": "benchmark", "groups": ["system:authenticated"]},
        "object": pod,
        "oldObject": None,
        "dryRun": False,
    }
    review = {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "request": request}
    return json.dumps(review, separators=(",", ":")).encode()
