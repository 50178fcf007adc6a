"""Estimates the memory that JSON takes once it is decoded, which can be 40 times its length."""

_CHUNK = 64 << 10
# Bytes in 64-bit CPython. An item is a slot in a list or a dict, and possibly a number.
_EMPTY_DICT, _DICT, _LIST, _STRING, _ITEM = 64, 184, 96, 56, 40


def decoded_size(text: bytes) -> int:
    """Return about how many bytes the Python objects for `text` take. It need not be valid JSON."""
    size, quotes, escape = _character_width(text) * len(text), 0, b""
    for start in range(0, len(text), _CHUNK):
        chunk = (escape + text[start : start + _CHUNK]).replace(b"\\\\", b"").replace(b'\\"', b"")
        escape = b"\\" if chunk.endswith(b"\\") else b""
        parts = chunk.split(b'"')
        syntax = b"".join(parts[quotes % 2 :: 2])  # what is outside of strings
        quotes += len(parts) - 1
        empty = syntax.count(b"{}")
        size += _EMPTY_DICT * empty + _DICT * (syntax.count(b"{") - empty)
        size += _LIST * syntax.count(b"[") + _ITEM * syntax.count(b",")
    return size + _STRING * (quotes // 2)


def check_decoded_size(text: bytes, limit: int) -> None:
    """Raise ValueError if decoding `text` would take more than `limit` bytes."""
    if len(text) * _DICT > limit and (size := decoded_size(text)) > limit:
        raise ValueError(f"decoding it would take {size / 2**20:.1f} MiB of memory; the limit is {limit / 2**20:g} MiB")


def _character_width(text: bytes) -> int:
    """Return the bytes per character of the widest string. One wide character widens its whole string."""
    if b"\\ud" in text or b"\\uD" in text or any(lead in text for lead in range(0xF0, 0xF5)):
        return 8  # four, and the narrower copies that the decoder starts with
    return 1 if text.isascii() and b"\\u" not in text else 2
