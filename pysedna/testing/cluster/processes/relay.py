"""Implements Services on one machine. A relay listens on each Service's loopback address and forwards to its pods."""

import asyncio
import itertools
import os
import threading
from collections.abc import Iterable, Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

from informers import Lister, Object, ObjectKey
from informers.kinds import POD, SERVICE
from pysedna.controller import Context, EventRecorder, Manager, Watch
from pysedna.testing.cluster.processes.services import Address, host_names, hosts_file, targets, variables

# The maximum number of open connections for each Service port. As with kube-proxy, connections have no timeout here,
# so it is up to the pod to close idle connections.
_MAX_CONNECTIONS = 256


class Services:
    """The information about Services that a pod gets when it starts."""

    def __init__(self, services: Lister) -> None:
        self._services = services
        self._lock = threading.Lock()
        self._hosts_files: dict[Path, Mapping[str, Any]] = {}

    def names(self, namespace: str) -> dict[str, str]:
        """Return a mapping from Service host names to addresses, as seen by a pod in the given namespace."""
        return host_names(self._services.list(), namespace)

    def variables(self, namespace: str) -> dict[str, str]:
        """Return the environment variables for the Services of a namespace."""
        return variables(self._services.list(namespace=namespace))

    def write_hosts_file(self, pod: Mapping[str, Any], path: Path) -> None:
        """Write the /etc/hosts file of a pod, and keep the file up to date until it is deleted."""
        with self._lock:
            self._hosts_files[path] = pod
            path.touch(mode=0o600)
            self._update(path)

    def update_hosts_files(self) -> None:
        """Rewrite the /etc/hosts files of all pods with the current Services."""
        with self._lock:
            self._hosts_files = {path: pod for path, pod in self._hosts_files.items() if path.exists()}
            for path in self._hosts_files:
                self._update(path)

    def _update(self, path: Path) -> None:
        content = hosts_file(self._hosts_files[path], self._services.list()).encode()
        with suppress(FileNotFoundError), open(path, "r+b", buffering=0) as file:
            if file.read() != content:  # overwrite in place, because the file is bind-mounted into running containers
                os.pwrite(file.fileno(), content, 0)
                os.ftruncate(file.fileno(), len(content))


class Relay:
    """Forwards connections from the addresses of Services to their pods.

    If a Service has no ready pod, connections to the Service are refused.
    """

    def __init__(self, services: Lister, pods: Lister, service_info: Services, recorder: EventRecorder) -> None:
        self._services = services
        self._pods = pods
        self._service_info = service_info
        self._recorder = recorder
        self._targets: dict[ObjectKey, dict[Address, list[Address]]] = {}
        self._servers: dict[Address, asyncio.Task[None]] = {}
        self._connections: set[asyncio.Task[Any]] = set()
        self._turns = itertools.count()

    def services_of(self, pod: Object) -> Iterable[ObjectKey]:
        """Return the keys of the Services that may select a pod."""
        return [service.key for service in self._services.list(namespace=pod.key.namespace)]

    async def reconcile(self, key: ObjectKey, context: Context) -> None:
        """Listen on the Service's ports that have ready pods, and stop listening on its other ports."""
        before = self._targets.pop(key, {})
        service = self._services.get(key)
        if service is None:
            desired = {}
        else:
            desired = self._targets[key] = targets(service, self._pods.list(namespace=key.namespace))
        self._service_info.update_hosts_files()
        for address in before.keys() - desired.keys():
            if server := self._servers.pop(address, None):
                server.cancel()
        if service is None:
            return
        for address in desired.keys() - self._servers.keys():
            try:
                self._servers[address] = await self._listen(key, address)
            except OSError as error:
                message = f"cannot listen on {address[0]}:{address[1]}: {error.strerror or error}"
                self._recorder.event(service, "Warning", "PortUnavailable", message)

    async def _listen(self, key: ObjectKey, address: Address) -> asyncio.Task[None]:
        slots = asyncio.Semaphore(_MAX_CONNECTIONS)

        async def on_connect(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            if slots.locked():
                writer.transport.abort()
                return
            # Keep a strong reference to the task that forwards this connection, because the event loop only holds weak
            # references. Once the client has stopped sending, nothing else refers to the task. Python's garbage
            # collector could then destroy the task, and so close the connection before the pod has answered.
            if task := asyncio.current_task():
                self._connections.add(task)
                task.add_done_callback(self._connections.discard)
            behind = self._targets.get(key, {}).get(address) or []
            first = next(self._turns) % max(len(behind), 1)
            with closing(writer):
                async with slots:
                    await _relay(reader, writer, behind[first:] + behind[:first])

        async def serve(server: asyncio.Server) -> None:
            try:
                await asyncio.Event().wait()
            finally:
                await _stop_listening(server)

        return asyncio.create_task(serve(await asyncio.start_server(on_connect, *address)))


def setup_relay(manager: Manager) -> Services:
    """Add a controller to `manager` that forwards connections to Services. Return the Service information for pods."""
    services = manager.informers.informer(SERVICE).lister
    pods = manager.informers.informer(POD).lister
    service_info = Services(services)
    relay = Relay(services, pods, service_info, manager.recorder("service-relay"))
    manager.controller("service-relay", SERVICE, relay, watches=[Watch(POD, relay.services_of)])
    return service_info


async def _relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, choices: Iterable[Address]) -> None:
    for address in choices:
        try:
            answers, requests = await asyncio.open_connection(*address)
        except OSError:
            continue
        with closing(requests):
            await asyncio.gather(_copy(reader, requests), _copy(answers, writer))
        return
    writer.transport.abort()  # no pod accepted the connection, so the client sees a connection reset


async def _copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    try:
        while data := await source.read(1 << 16):
            target.write(data)
            await target.drain()
        target.write_eof()
    except OSError:
        target.transport.abort()


async def _stop_listening(listener: asyncio.Server) -> None:
    """Close the sockets that `listener` listens on. Accepted connections stay open.

    Calling only `Server.close` would leak a connection that was accepted just before the call. asyncio creates the
    transport for such a connection in the next iteration of the event loop. If the server is closed by then, creating
    the transport fails, and nothing closes the connection's socket.
    """
    for socket in listener.sockets:
        asyncio.get_running_loop().remove_reader(socket.fileno())
    await asyncio.sleep(0)
    listener.close()
