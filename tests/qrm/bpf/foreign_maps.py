"""Maps that `HashMap` cannot create, as another program may have pinned them."""

import os

from qrm.bpf.libbpf import call

HASH = 1


def pin_narrow_map(path: str) -> None:
    """Pin a hash map with keys of 4 bytes."""
    fd = call("bpf_map_create", HASH, b"narrow", 4, 8, 1, None, attempt="create a map")
    try:
        call("bpf_obj_pin", fd, os.fsencode(path), attempt="pin a map")
    finally:
        os.close(fd)
