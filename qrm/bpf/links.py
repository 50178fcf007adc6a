"""Pinned BPF links, which keep the programs that read the map of priorities attached while no agent runs.

The kernel detaches a program when the last reference to its link is gone. A pin is such a reference. The pins are in a
folder beside the map's own pin, and each pin is named after its program.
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
