"""Starts a real control plane, configured for the nodes of a `LocalCluster`."""

from __future__ import annotations

import secrets
from contextlib import ExitStack
from dataclasses import replace

from pysedna.testing.apiserver.builtin.addresses import PODS, SERVICES
from pysedna.testing.certificate import self_signed
from pysedna.testing.cluster.http.kubelet import serve_kubelet_api
from pysedna.testing.cluster.http.pod_access import PodAccess
from pysedna.testing.cluster.processes.nodes import ProcessNodes
from pysedna.testing.control_plane.control_plane import ControlPlane
from pysedna.testing.control_plane.servers import CONTROLLERS
from pysedna.testing.control_plane.settings import Settings

# `ControlPlane` does not run these controllers by default, so that tests can write the status of their kinds.
_MORE_CONTROLLERS = ("statefulset-controller", "daemonset-controller", "persistentvolume-binder-controller")


def start_control_plane(cleanup: ExitStack, *, controllers: bool, process_nodes: ProcessNodes | None) -> ControlPlane:
    """Start a control plane, which runs until `cleanup` is closed.

    :param controllers: whether to run kube-controller-manager.
    :param process_nodes: the nodes for which to serve logs and exec.
    :raises pysedna.testing.ControlPlaneError: if its programs are missing or do not start.
    """
    # Our nodes must never join the user's cluster, where they would take over pending pods.
    settings = replace(Settings.from_environment(), use_existing_cluster=False)
    names = (*CONTROLLERS, *_MORE_CONTROLLERS) if controllers else ()
    # This plugin taints each new node as not ready, and no controller in this cluster would remove the taint.
    flags = ["--disable-admission-plugins=TaintNodesByCondition"]
    if process_nodes is None:
        return cleanup.enter_context(ControlPlane(controllers=names, api_server_args=flags, settings=settings))
    # Anyone who can access etcd or a node can run programs as this user, so both require a client certificate.
    certificate, key = self_signed(process_nodes.layout.directory, "127.0.0.1", *process_nodes.addresses.values())
    flags += [
        # Give Services loopback addresses, so that the relay can listen on them. The range is random because all
        # clusters on this machine share the loopback network.
        f"--service-cluster-ip-range=127.{secrets.choice(range(SERVICES, PODS))}.0.0/16",
        "--enable-aggregator-routing=false",  # call webhooks in pods through the Service address too
        "--kubelet-preferred-address-types=InternalIP",
        f"--kubelet-certificate-authority={certificate}",
        f"--kubelet-client-certificate={certificate}",
        f"--kubelet-client-key={key}",
        "--feature-gates=TranslateStreamCloseWebsocketRequests=false",  # the nodes speak WebSocket, but not SPDY
    ]
    plane = ControlPlane(controllers=names, api_server_args=flags, etcd_tls=(certificate, key), settings=settings)
    cleanup.enter_context(plane)
    access = PodAccess(process_nodes.layout, process_nodes.names)
    kubelet_api = serve_kubelet_api(process_nodes.addresses, access, plane.client, certificate, key)
    process_nodes.kubelet_ports = cleanup.enter_context(kubelet_api)
    return plane
