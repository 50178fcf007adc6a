"""Tells an upgrade of the agent's DaemonSet from its removal. In both cases, the agent just receives SIGTERM."""

import logging

from informers import Client, ForbiddenError, InformersError, NotFoundError, ObjectKey, UnauthorizedError

OPTION = "--daemonset"
"""The option of `pysedna qrm` that names the agent's DaemonSet."""

_TIMEOUT = 5.0
_log = logging.getLogger(__name__)


def has_successor(client: Client, daemon_set: ObjectKey) -> bool:
    """Return whether the DaemonSet will start another agent that takes over the pinned BPF links.

    If the API server does not answer, the result is True, so that an outage does not switch the priorities off.
    """
    try:
        found = client.resource("apps/v1", "DaemonSet").get(daemon_set, timeout=_TIMEOUT)
    except (NotFoundError, UnauthorizedError, ForbiddenError) as error:
        # An uninstallation also deletes the agent's service account and its permissions.
        _log.info("assuming that the agent is being uninstalled: %s", error)
        return False
    except InformersError as error:
        _log.warning("cannot find out whether the DaemonSet %s still exists: %s", daemon_set, error)
        return True
    # An agent without the option has no access to the BPF file system, so it could never remove the pins.
    containers = found["spec"]["template"]["spec"]["containers"]
    words = (word for container in containers for key in ("command", "args") for word in container.get(key) or ())
    has_option = any(OPTION in word for word in words)
    return has_option and not found.deletion_timestamp
