"""Learns what a controller file declares by calling its `setup` on managers that never run."""

from __future__ import annotations

from collections.abc import Callable
from typing import NoReturn, cast

from informers import Client, ObjectKey
from informers.list_watch import Outage, WatchListSupport
from informers.rest.request import Backend
from pysedna.cli.controller_file import ControllerFile
from pysedna.cli.manifests.objects import Declarations, Shard, shards
from pysedna.cli.manifests.options import Options
from pysedna.cli.run import lease_name
from pysedna.controller import LeaderElection, Manager


def declarations_of(file: ControllerFile, options: Options) -> Declarations:
    """Return what the file declares, with the permissions of all shards."""
    crds = file.crds()
    managers = [_manager(file, options, shard) for shard in shards(options)]
    permissions = [permission for manager in managers for permission in manager.permissions(crds)]
    return Declarations(crds, permissions, managers[0].webhooks(), managers[0].conversions())


def _manager(file: ControllerFile, options: Options, shard: Shard) -> Manager:
    """Return the manager that `pysedna run` creates in the pods of a shard."""
    manager = Manager(
        Client(cast(Backend, _NoCluster(options.home))),
        name=options.name,
        namespaces=shard.namespaces or None,
        selector=shard.selector,
        leader_election=LeaderElection(ObjectKey(options.home, lease_name(options.name, shard.namespaces))),
        http=None,
    )
    file.add_to(manager)
    return manager


class _NoCluster:
    """A `Backend` that refuses every request."""

    def __init__(self, namespace: str) -> None:
        self.namespace = namespace
        self.server = "no cluster"
        self.outage = Outage()

    def watch_list_support(self, resource: str) -> WatchListSupport:
        return WatchListSupport()

    def __getattr__(self, name: str) -> Callable[..., NoReturn]:
        return self._refuse

    def _refuse(self, *args: object, **kwargs: object) -> NoReturn:
        raise RuntimeError(
            "setup cannot send requests, because `pysedna manifests` calls it without a cluster; "
            "send them from a reconcile, or from a runnable that you pass to manager.add"
        )
