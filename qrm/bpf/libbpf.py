"""Call the system's libbpf 1.x, and raise errors that suggest a remedy.

The library is loaded at the first call, so the rest of `qrm` works without it. The modules `maps` and `objects` call
libbpf through this module.
"""

import ctypes
import errno
import threading
from collections.abc import Mapping
from ctypes import c_char_p, c_int, c_size_t, c_uint32, c_uint64, c_void_p
from functools import cache
from typing import Any

from qrm.errors import BpfError

ENOTSUPP = 524
"""A kernel-internal errno that libc does not define. It means that a map's type does not support a BPF command."""

ON_RECORD = ctypes.CFUNCTYPE(c_int, c_void_p, c_void_p, c_size_t)
"""The ctypes equivalent of libbpf's callback type `ring_buffer_sample_fn`."""

_SONAME = "libbpf.so.1"
_PRINT = ctypes.CFUNCTYPE(c_int, c_int, c_char_p, c_void_p)
_WARNING = 0
_LOG_LINES = 8  # how many lines of libbpf's output are kept; the BPF verifier gives its reason in the last lines

# The signatures of libbpf's functions, as {name: (result type, *argument types)}. All of them exist since libbpf 1.0.
_FUNCTIONS: dict[str, tuple[Any, ...]] = {
    "bpf_btf_get_next_id": (c_int, c_uint32, c_void_p),
    "bpf_link__destroy": (c_int, c_void_p),
    "bpf_link__disconnect": (None, c_void_p),
    "bpf_link__fd": (c_int, c_void_p),
    "bpf_map__fd": (c_int, c_void_p),
    "bpf_map__key_size": (c_uint32, c_void_p),
    "bpf_map__reuse_fd": (c_int, c_void_p, c_int),
    "bpf_map__set_initial_value": (c_int, c_void_p, c_char_p, c_size_t),
    "bpf_map__set_pin_path": (c_int, c_void_p, c_char_p),
    "bpf_map__value_size": (c_uint32, c_void_p),
    "bpf_map_create": (c_int, c_int, c_char_p, c_uint32, c_uint32, c_uint32, c_void_p),
    "bpf_map_delete_elem": (c_int, c_int, c_void_p),
    "bpf_map_get_next_key": (c_int, c_int, c_void_p, c_void_p),
    "bpf_map_lookup_batch": (c_int, c_int, c_void_p, c_void_p, c_void_p, c_void_p, c_void_p, c_void_p),
    "bpf_map_lookup_elem": (c_int, c_int, c_void_p, c_void_p),
    "bpf_map_update_batch": (c_int, c_int, c_void_p, c_void_p, c_void_p, c_void_p),
    "bpf_map_update_elem": (c_int, c_int, c_void_p, c_void_p, c_uint64),
    "bpf_obj_get": (c_int, c_char_p),
    "bpf_obj_get_info_by_fd": (c_int, c_int, c_void_p, c_void_p),
    "bpf_obj_pin": (c_int, c_int, c_char_p),
    "bpf_object__close": (None, c_void_p),
    "bpf_object__find_map_by_name": (c_void_p, c_void_p, c_char_p),
    "bpf_object__load": (c_int, c_void_p),
    "bpf_object__next_program": (c_void_p, c_void_p, c_void_p),
    "bpf_object__open_file": (c_void_p, c_char_p, c_void_p),
    "bpf_prog_get_fd_by_id": (c_int, c_uint32),
    "bpf_prog_get_next_id": (c_int, c_uint32, c_void_p),
    "bpf_program__attach": (c_void_p, c_void_p),
    "bpf_program__fd": (c_int, c_void_p),
    "bpf_program__name": (c_char_p, c_void_p),
    "libbpf_find_vmlinux_btf_id": (c_int, c_char_p, c_int),
    "libbpf_set_print": (c_void_p, _PRINT),
    "libbpf_strerror": (c_int, c_int, c_char_p, c_size_t),
    "ring_buffer__consume": (c_int, c_void_p),
    "ring_buffer__free": (None, c_void_p),
    "ring_buffer__new": (c_void_p, c_int, ON_RECORD, c_void_p, c_void_p),
}
_REMEDIES = {
    errno.EPERM: "this needs CAP_BPF, or CAP_SYS_ADMIN before Linux 5.8",
    errno.ENOSYS: "this kernel was built without CONFIG_BPF_SYSCALL",
    errno.ENOMEM: "the kernel has no memory for it; use a smaller map",
}


class _Warnings(threading.local):
    """The last lines that libbpf has printed during this thread's current call."""

    lines: tuple[str, ...] = ()


_warnings = _Warnings()


@cache
def library() -> ctypes.CDLL:
    """Load and return libbpf.

    Call a function of the library directly only if that function cannot fail. Use `call` for all other functions.

    :raises BpfError: libbpf is not installed; `errno` is ENOSYS
    """
    try:
        loaded = ctypes.CDLL(_SONAME, use_errno=True)
    except OSError as error:
        remedy = "install the package libbpf1 on Debian and Ubuntu, or libbpf on other distributions"
        raise BpfError(errno.ENOSYS, f"libbpf is missing: {remedy} ({error})") from None
    for name, (result, *arguments) in _FUNCTIONS.items():
        function = getattr(loaded, name)
        function.restype, function.argtypes = result, arguments
    loaded.libbpf_set_print(_ON_PRINT)
    return loaded


def call(function: str, *arguments: object, attempt: str, remedies: Mapping[int, str] | None = None) -> int:
    """Call a libbpf function and return its result. Thread-safe.

    The function must signal failure by returning a negative errno or a null pointer.

    :param attempt: a description of the operation. The error message starts with this text.
    :param remedies: {errno: advice to put in the error message}. This advice overrides the defaults in `_REMEDIES`.
    :raises BpfError: the call failed; the message contains the advice, or libbpf's last warnings if there is no advice
    """
    _warnings.lines = ()
    result: int | None = getattr(library(), function)(*arguments)
    if result is not None and result >= 0:
        return result
    code = ctypes.get_errno() if result is None else -result
    detail = (remedies or {}).get(code) or _REMEDIES.get(code) or " / ".join(_warnings.lines)
    raise BpfError(code, f"{attempt}: {_describe(code)}" + (f" ({detail})" if detail else ""))


def read_info(fd: int, info: ctypes.Structure, *, attempt: str) -> None:
    """Fill `info` with information about a map or program.

    :param info: a structure that declares the first fields of `bpf_map_info` or `bpf_prog_info`
    """
    call("bpf_obj_get_info_by_fd", fd, ctypes.byref(info), ctypes.byref(c_uint32(ctypes.sizeof(info))), attempt=attempt)


def _describe(code: int) -> str:
    if code == ENOTSUPP:
        return "not supported by this kernel"
    text = ctypes.create_string_buffer(128)
    library().libbpf_strerror(code, text, len(text))  # unlike os.strerror, this also knows libbpf's own error codes
    return text.value.decode(errors="replace")


def _on_print(level: int, template: bytes, va_list: int) -> int:
    """Collect libbpf's warnings for use in an error message, instead of printing them."""
    if level == _WARNING:
        libc, text = ctypes.CDLL(None), c_char_p()
        if libc.vasprintf(ctypes.byref(text), template, c_void_p(va_list)) >= 0:
            lines = (text.value or b"").decode(errors="replace").splitlines()
            libc.free(text)
            _warnings.lines = (*_warnings.lines, *lines)[-_LOG_LINES:]
    return 0


_ON_PRINT = _PRINT(_on_print)  # keep a reference, so that the callback is not freed while libbpf can still call it
