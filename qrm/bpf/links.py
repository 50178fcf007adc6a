"""Pinned BPF links, which keep the programs that read the map of priorities attached while no agent runs.

The kernel detaches a program when the last reference to its link is gone. A pin is such a reference. The pins are in a
folder beside the map's own pin, and each pin is named after its program. A new agent pins its own link before it
releases the old one, so an upgrade leaves no gap.

The programs stay attached after a crash or SIGKILL, and usually after SIGTERM. They are detached in three cases:

- The agent gets SIGINT (Ctrl-C).
- The agent gets SIGTERM, and finds that the DaemonSet named by its option `--daemonset` will start no successor: the
  DaemonSet, that option in its template, or the agent's permissions were deleted. See `qrm.uninstall`.
- A new agent does not use the map, and can access the folder of the pins.

To detach the programs by hand, stop the agent and remove that folder, by default `/sys/fs/bpf/oom_priority_links`.
"""

import os
from contextlib import suppress

from qrm.errors import BpfError


def links_folder(map_path: str) -> str:
    """Return the folder with the pinned links of the programs that read the map at `map_path`."""
    return f"{map_path}_links"


def pinned_links(folder: str) -> list[str]:
    """Return the names of the programs whose links are pinned in `folder`."""
    try:
        return os.listdir(folder)
    except OSError:  # nothing has been pinned, or this process cannot see the BPF file system
        return []


def unpin_links(folder: str, *, keep: frozenset[str] = frozenset()) -> None:
    """Remove the pins in `folder`. A program stays attached only as long as a process has its link open.

    :param keep: the names of the pins that must stay
    :raises BpfError: this process may not remove a pin
    """
    for name in pinned_links(folder):
        try:
            if name not in keep:
                os.unlink(f"{folder}/{name}")
        except FileNotFoundError:
            continue
        except OSError as error:
            raise BpfError(error.errno or 0, f"remove {folder}/{name}: {error.strerror}") from None
    with suppress(OSError):  # the folder does not exist, or still has the pins in `keep`
        os.rmdir(folder)
