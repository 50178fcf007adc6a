"""Runs Argo CD as processes: its application controller, its repository server and a Redis.

Each application is a folder of one local git repository. The ports are Argo CD's defaults.
"""

import secrets
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from informers import Json, NotFoundError
from pysedna.testing import LocalCluster
from tests.platform.programs import open_crd, run, serving, until
from tests.support.network import is_listening

APPLICATION, PROJECT = ("argoproj.io/v1alpha1", "Application"), ("argoproj.io/v1alpha1", "AppProject")
CRDS = [open_crd(*APPLICATION), open_crd(*PROJECT)]
FOREGROUND = "resources-finalizer.argocd.argoproj.io"
BACKGROUND = f"{FOREGROUND}/background"
_REDIS = "--redis=127.0.0.1:6379"


class ArgoCD:
    """What a user of Argo CD does. The controller runs only inside `running`."""

    def __init__(self, cluster: LocalCluster, folder: Path) -> None:
        self._cluster, self._folder, self._repository = cluster, folder, folder / "repository"
        self._applications = cluster.client.resource(APPLICATION)

    @contextmanager
    def running(self, settings: Mapping[str, str]) -> Iterator[None]:
        """Run the controller with this data in `argocd-cm`. A running controller would notice a change too late."""
        maps = self._cluster.client.resource("v1", "ConfigMap")
        maps.patch("argocd/argocd-cm", {"data": None})
        maps.patch("argocd/argocd-cm", {"data": dict(settings)})
        options = ["--namespace=argocd", f"--kubeconfig={self._cluster.kubeconfig}", "--persist-resource-health"]
        options += ["--repo-server=127.0.0.1:8081", "--repo-server-plaintext"]
        with _server(self._cluster, self._folder, "application-controller", *options):
            yield

    def create(self, name: str, namespace: str, finalizer: str = FOREGROUND) -> None:
        """Create an application that deletes its objects when it is deleted."""
        source = {"repoURL": self._repository.as_uri(), "path": name, "targetRevision": "main"}
        destination = {"server": "https://kubernetes.default.svc", "namespace": namespace}
        metadata = {"name": name, "namespace": "argocd", "finalizers": [finalizer]}
        spec = {"project": "default", "source": source, "destination": destination}
        self._applications.create({"metadata": metadata, "spec": spec})

    def sync(self, name: str, manifests: str) -> None:
        """Commit the manifests of an application, sync the commit with pruning, and wait for the sync to succeed."""
        (self._repository / name).mkdir(exist_ok=True)
        (self._repository / name / "manifests.yaml").write_text(manifests)
        git = ["git", "-C", str(self._repository), "-c", "user.name=test", "-c", "user.email=test@example.com"]
        run(*git, "add", name)
        run(*git, "commit", "--allow-empty", f"--message=Change {name}")
        revision = run(*git, "rev-parse", "HEAD").strip()
        retry = {"limit": 5}  # Argo CD's cache of the API discovery can lack a kind whose CRD is new
        operation = {"sync": {"revision": revision, "prune": True}, "retry": retry}
        self._applications.patch(f"argocd/{name}", {"operation": operation})

        def finished() -> Json | None:
            state = self.status(name)["operationState"]
            is_ours = state["operation"]["sync"]["revision"] == revision
            return state if is_ours and state["phase"] != "Running" else None

        state = until(finished, f"the sync of {name} ends")
        assert state["phase"] == "Succeeded", state

    def status(self, name: str) -> Json:
        return dict(self._applications.get(f"argocd/{name}")["status"])

    def wait_for_health(self, name: str, health: str) -> str:
        """Wait until an application and its only object have this health, and return the message about the object."""

        def reached() -> Json | None:
            status = self.status(name)
            [found] = (resource["health"] for resource in status["resources"])
            return found if status["health"]["status"] == found["status"] == health else None

        return str(until(reached, f"{name} is {health}").get("message", ""))

    def delete(self, name: str) -> None:
        self._applications.delete(f"argocd/{name}")

    def is_gone(self, name: str) -> bool:
        try:
            self._applications.get(f"argocd/{name}")
        except NotFoundError:
            return True
        return False


@contextmanager
def install_argocd(cluster: LocalCluster, folder: Path) -> Iterator[ArgoCD]:
    """Create Argo CD's objects and the git repository, and run the repository server and Redis."""
    run("git", "init", "--initial-branch=main", folder / "repository")

    def create(kind: tuple[str, str], name: str, **fields: object) -> None:
        metadata = {"name": name, "namespace": "argocd", "labels": {"app.kubernetes.io/part-of": "argocd"}}
        cluster.client.resource(kind).create({"metadata": metadata, **fields})

    cluster.client.resource("v1", "Namespace").create({"metadata": {"name": "argocd"}})
    create(("v1", "ConfigMap"), "argocd-cm")
    create(("v1", "Secret"), "argocd-secret", stringData={"server.secretkey": secrets.token_hex()})
    anything = {
        "sourceRepos": ["*"],
        "destinations": [{"server": "*", "namespace": "*"}],
        "clusterResourceWhitelist": [{"group": "*", "kind": "*"}],
    }
    create(PROJECT, "default", spec=anything)
    with ExitStack() as servers:
        servers.enter_context(serving(folder / "redis.log", "redis-server", "--save", ""))
        servers.enter_context(_server(cluster, folder, "repo-server", "--disable-tls"))
        until(lambda: is_listening(8081), "the repository server listens")
        yield ArgoCD(cluster, folder)


def _server(cluster: LocalCluster, folder: Path, name: str, *options: str) -> AbstractContextManager[None]:
    paths = ("HOME", "TMPDIR", "ARGOCD_SSH_DATA_PATH", "ARGOCD_TLS_DATA_PATH", "ARGOCD_PLUGINSOCKFILEPATH")
    variables = dict.fromkeys(paths, str(folder)) | {
        "ARGOCD_BINARY_NAME": f"argocd-{name}",
        "ARGOCD_ASK_PASS_SOCK": str(folder / "ask-pass"),
        "ARGOCD_GPG_ENABLED": "false",
        "ARGOCD_FAKE_IN_CLUSTER": "true",  # "the cluster that Argo CD runs in" is then the one in KUBECONFIG
        "KUBECONFIG": cluster.kubeconfig,
    }
    return serving(folder / f"{name}.log", "argocd", _REDIS, *options, **variables)
