"""`ControlPlane`: a real etcd, kube-apiserver and kube-controller-manager for tests, like envtest for Go."""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path
from types import TracebackType

from informers import Client, ObjectLike
from informers.support import checked, make_trusted_directory
from pysedna.testing.control_plane.binaries import find_binaries
from pysedna.testing.control_plane.errors import BinariesMissingError, ExternalClusterError, ServerNotRunningError
from pysedna.testing.control_plane.install import install_crds
from pysedna.testing.control_plane.servers import CONTROLLERS, Servers
from pysedna.testing.control_plane.settings import PROGRAMS, Settings
from pysedna.testing.control_plane.users import Rule, User, create_user, delete_user


class ControlPlane:
    """A control plane on free loopback ports, with its data in a temporary directory. A context manager.

    There is no scheduler and no kubelet, so pods stay Pending unless there are simulated nodes
    (`pysedna.testing.cluster.controllers.setup_nodes`). The garbage collector discovers new kinds within 30 seconds.
    The servers are killed, and the temporary directory is removed, when the process that started them exits, even by
    SIGKILL.

    With ``USE_EXISTING_CLUSTER=true`` it uses the cluster of the current kubeconfig instead, and starts nothing. Calls
    that would disrupt that cluster raise ExternalClusterError. `stop` removes the users that were added.
    Not thread-safe; `client` is.

    The counterpart of controller-runtime's ``envtest.Environment``.

    :param folder: where to keep data and logs; by default a temporary directory
    :param controllers: the controllers of kube-controller-manager, which is not needed if there are none
    :param api_server_args: additional flags for kube-apiserver, such as ``--feature-gates=WatchList=false``.
        Pods get the token of their service account only with ``--enable-admission-plugins=ServiceAccount``.
        A webhook behind a Service of type ExternalName needs ``--enable-aggregator-routing=false``.
    :param etcd_tls: a certificate for 127.0.0.1 and its key, as `self_signed` returns them, which etcd then requires of
        its clients. Without them, all users of this machine can read and write etcd.
    :param settings: where the programs are, and their timeouts; by default from the environment variables
    :raises SettingError: an environment variable has an invalid value
    """

    @checked
    def __init__(
        self,
        *,
        folder: str | Path | None = None,
        controllers: Sequence[str] = CONTROLLERS,
        api_server_args: Sequence[str] = (),
        etcd_tls: tuple[Path, Path] | None = None,
        settings: Settings | None = None,
    ) -> None:
        self._settings = settings if settings is not None else Settings.from_environment()
        self._folder_wanted = None if folder is None else Path(folder)
        self._controllers = tuple(controllers)
        self._api_server_args = tuple(api_server_args)
        self._etcd_tls = etcd_tls
        self._folder: Path | None = None
        self._servers: Servers | None = None
        self._client: Client | None = None
        self._users: list[User] = []
        self._pid: int | None = None  # of the process that started it

    def start(self) -> None:
        """Start the servers and block until they are ready, about ten seconds.

        :raises BinariesMissingError: a program is not installed, or this is not Linux
        :raises ServerStartError: a server exited or was not ready in time; all are stopped
        :raises RuntimeError: it is already started
        """
        if self._folder is not None:
            raise RuntimeError("the control plane is already started")
        self._pid = os.getpid()
        settings = self._settings
        if sys.platform != "linux" and not settings.use_existing_cluster:
            raise BinariesMissingError(f"the real control plane needs Linux, but this system is {sys.platform}")
        programs = {} if settings.use_existing_cluster else find_binaries(settings, self._programs())
        self._folder = self._make_folder()
        try:
            if not settings.use_existing_cluster:
                self._servers = Servers(
                    programs,
                    self._folder,
                    temporary=self._folder_wanted is None,
                    controllers=self._controllers,
                    api_server_args=self._api_server_args,
                    etcd_tls=self._etcd_tls,
                    start_timeout=settings.start_timeout,
                    stop_timeout=settings.stop_timeout,
                )
                self._servers.start()
            self._client = Client.from_kubeconfig(self.kubeconfig)
        except BaseException:
            self.stop()
            raise

    @checked
    def stop(self, timeout: float | None = None) -> bool:
        """Kill the servers, close the clients and remove the temporary directory. Returns True.

        :param timeout: seconds, as in `LocalCluster.stop`; ignored, because killing is fast
        """
        if self._pid != os.getpid():  # a forked child must not stop the cluster of its parent
            return True
        if self._client is not None:
            if self._settings.use_existing_cluster:
                for user in self._users:
                    delete_user(self._client, user)
            self._client.close()
            self._client = None
        for user in self._users:
            user.client.close()
        self._users.clear()
        if self._servers is not None:
            self._servers.stop()
            self._servers = None
        if self._folder is not None and self._folder_wanted is None:
            shutil.rmtree(self._folder, ignore_errors=True)
        self._folder = None
        return True

    def __enter__(self) -> ControlPlane:
        self.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()

    @property
    def address(self) -> str:
        """`https://127.0.0.1:PORT`. Restarts of the API server do not change it."""
        return self.client.server

    @property
    def kubeconfig(self) -> str:
        """The path of a kubeconfig with administrator rights. `stop` removes the file."""
        if self._servers is not None:
            return str(self._servers.kubeconfig)
        if self._settings.use_existing_cluster:
            return os.environ.get("KUBECONFIG") or str(Path("~/.kube/config").expanduser())
        raise ServerNotRunningError("the control plane is not running")

    @property
    def client(self) -> Client:
        """A client with administrator rights. `stop` closes it."""
        if self._client is None:
            raise ServerNotRunningError("the control plane is not running")
        return self._client

    @property
    def folder(self) -> Path:
        """The directory with ``etcd.log``, ``kube-apiserver.log`` and ``kube-controller-manager.log``."""
        if self._folder is None:
            raise ServerNotRunningError("the control plane is not running")
        return self._folder

    @checked
    def install_crds(self, definitions: Iterable[ObjectLike]) -> None:
        """Create or replace CustomResourceDefinitions. They are served when this returns.

        :param definitions: complete manifests, such as those of `pysedna.controller.crd`
        :raises ApiError: a definition is refused
        :raises ServerStartError: they are not served in time
        """
        install_crds(self.client, definitions, timeout=self._settings.start_timeout)

    @checked
    def add_user(self, name: str, *, rules: Sequence[Rule], namespace: str | None = None) -> User:
        """Add a service account whose token expires after a day. Its permissions apply when this returns.

        :param name: the name of the service account
        :param rules: RBAC PolicyRules, such as ``{"apiGroups": [""], "resources": ["pods"], "verbs": ["get"]}``
        :param namespace: where the rules apply; by default in the whole cluster
        :raises AlreadyExistsError: the name is taken
        :raises ServerStartError: the rules do not apply in time
        """
        user = create_user(
            self.client,
            self.kubeconfig,
            self.folder,
            name,
            rules=rules,
            namespace=namespace,
            timeout=self._settings.start_timeout,
        )
        self._users.append(user)
        return user

    def restart_api_server(self) -> None:
        """Stop the API server with SIGTERM, start it again on the same port, and block until it is ready.

        It may be frozen or killed. The controllers are restarted too, as they may wait for up to half a minute after
        several lost connections; this does not wait for them.

        :raises ServerStartError: it exited or was not ready in time
        """
        self._own_servers("restart the API server").restart_api_server()

    def restart_controllers(self) -> None:
        """Restart kube-controller-manager without waiting for it, so that its garbage collector finds new kinds."""
        self._own_servers("restart the controllers").restart_controllers()

    def kill_api_server(self) -> None:
        """Kill the API server. Connections are refused until `restart_api_server`."""
        self._own_servers("kill the API server").api_server.kill()

    def freeze(self) -> None:
        """Suspend the API server with SIGSTOP. It still accepts connections, but does not respond."""
        self._own_servers("freeze the API server").api_server.freeze()

    def thaw(self) -> None:
        """Resume the API server after `freeze`."""
        self._own_servers("thaw the API server").api_server.thaw()

    def compact(self) -> None:
        """Drop the history in etcd, and restart the API server to empty its cache. Takes about five seconds.

        All earlier resource versions and continue tokens then get 410 Expired, even the newest ones.
        """
        self._own_servers("compact etcd").compact()

    def drop_watches(self) -> None:
        """End all open watches, by restarting the API server."""
        self.restart_api_server()

    def _programs(self) -> Sequence[str]:
        return PROGRAMS if self._controllers else PROGRAMS[:2]

    def _make_folder(self) -> Path:
        if self._folder_wanted is None:
            return Path(tempfile.mkdtemp(prefix="pysedna-control-plane-"))
        return make_trusted_directory(self._folder_wanted)

    def _own_servers(self, action: str) -> Servers:
        if self._servers is not None:
            return self._servers
        if self._settings.use_existing_cluster:
            raise ExternalClusterError(action)
        raise ServerNotRunningError("the control plane is not running")
