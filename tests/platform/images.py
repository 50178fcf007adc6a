"""Stands in for container images, with a webhook that decides how each new pod runs.

A pod whose image was built here runs on the process node. Every other pod is simulated, and fails if its image has the
tag `broken`. Only pods are changed, so Helm and Argo CD find their Deployments as they wrote them.
"""

import base64
import copy
import json
import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import jsonpatch

from informers import Json
from informers.support.private_files import write_private
from pysedna.testing import LocalCluster, self_signed
from pysedna.testing.control_plane.credentials import for_user

PROCESS_NODE, SIMULATED_NODE = "process", "simulated"
ROOT = Path(__file__).parents[2]


class Images:
    """The images of operators. An image is a folder with one source file."""

    def __init__(self, cluster: LocalCluster, folder: Path) -> None:
        self._cluster, self._folder = cluster, folder

    def build(self, image: str, source: str) -> Path:
        """Make the image NAME:TAG, and return the path of its file NAME.py."""
        name, tag = image.split(":")
        file = self._folder / name / tag / f"{name}.py"
        file.parent.mkdir(parents=True)
        file.write_text(source)
        return file

    def prepare(self, pod: Json, namespace: str) -> None:
        """Change a new pod so that one of our nodes can run it."""
        spec = pod["spec"]
        [container] = spec["containers"]
        name, tag = container["image"].split(":")
        folder = self._folder / name / tag
        spec["nodeSelector"] = {"kubernetes.io/hostname": PROCESS_NODE if folder.exists() else SIMULATED_NODE}
        if tag == "broken":
            pod["metadata"].setdefault("annotations", {})["simulate.pysedna.io/exit-code"] = "1"
        if folder.exists():
            del spec["securityContext"], container["securityContext"]  # a process node cannot provide them
            # The image's folder and the kubeconfig are normally in the machine's /tmp, which the volume would hide.
            container["volumeMounts"] = [each for each in container["volumeMounts"] if each["mountPath"] != "/tmp"]
            variables = {"PYTHONPATH": ROOT, "KUBECONFIG": self._kubeconfig(namespace, spec["serviceAccountName"])}
            container.setdefault("env", []).extend({"name": key, "value": str(path)} for key, path in variables.items())
            container["args"].append(f"--lease-namespace={namespace}")  # a real pod finds it beside its token
            container["workingDir"] = str(folder)

    def _kubeconfig(self, namespace: str, account: str) -> Path:
        metadata = {"namespace": namespace, "name": account}
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "metadata": metadata, "spec": {}}
        answer = self._cluster.client.resource("v1", "ServiceAccount").create(request, subresource="token")
        text = for_user(self._cluster.kubeconfig, user=account, token=answer["status"]["token"])
        return write_private(self._folder / f"{namespace}.{account}.kubeconfig", text)


@contextmanager
def serve_images(cluster: LocalCluster, folder: Path) -> Iterator[Images]:
    """Serve and register the webhook."""
    images = Images(cluster, folder)

    class Webhook(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            request = review.pop("request")
            pod = copy.deepcopy(request["object"])
            images.prepare(pod, request["namespace"])
            patch = base64.b64encode(jsonpatch.make_patch(request["object"], pod).to_string().encode()).decode()
            review["response"] = {"uid": request["uid"], "allowed": True, "patchType": "JSONPatch", "patch": patch}
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(review).encode())

        def log_message(self, format: str, *args: object) -> None:
            """Say nothing."""

    folder.mkdir()
    certificate, key = self_signed(folder, "127.0.0.1")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with ThreadingHTTPServer(("127.0.0.1", 0), Webhook) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        configurations = cluster.client.resource("admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration")
        configurations.create(_configuration(server.server_port, certificate))
        thread = threading.Thread(target=server.serve_forever, name="images")
        thread.start()
        try:
            yield images
        finally:
            server.shutdown()
            thread.join()


def _configuration(port: int, certificate: Path) -> Json:
    authority = base64.b64encode(certificate.read_bytes()).decode()
    webhook = {
        "name": "images.example.com",
        "clientConfig": {"url": f"https://127.0.0.1:{port}", "caBundle": authority},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 30,
    }
    return {"metadata": {"name": "images"}, "webhooks": [webhook]}
