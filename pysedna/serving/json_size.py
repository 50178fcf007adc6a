"""Estimates the memory that JSON takes once it is decoded, which can be 40 times its length."""

_CHUNK = 64 << 10
# Sizes in bytes on 64-bit CPython. _ITEM covers one slot in a list or dict, plus a number that the slot may hold.
_EMPTY_DICT, _DICT, _LIST, _STRING, _ITEM = 64, 184, 96, 56, 40


def decoded_size(text: bytes) -> int:
    """Estimate how many bytes of memory `text` takes once it is decoded. `text` does not have to be valid JSON."""
    size, quotes, escape = _character_width(text) * len(text), 0, b""
    for start in range(0, len(text), _CHUNK):
        chunk = (escape + text[start : start + _CHUNK]).replace(b"\\\\", b"").replace(b'\\"', b"")
        escape = b"\\" if chunk.endswith(b"\\") else b""
        parts = chunk.split(b'"')
        syntax = b"".join(parts[quotes % 2 :: 2])  # the text outside of string literals
        quotes += len(parts) - 1
        empty = syntax.count(b"{}")
        size += _EMPTY_DICT * empty + _DICT * (syntax.count(b"{") - empty)
        size += _LIST * syntax.count(b"[") + _ITEM * syntax.count(b",")
    return size + _STRING * (quotes // 2)


def decodes_within(text: bytes, limit: int) -> bool:
    """Return whether decoding `text` takes at most `limit` bytes. A short text does not have to be measured."""
    return len(text) * _DICT <= limit or decoded_size(text) <= limit


def check_decoded_size(text: bytes, limit: int) -> None:
    """Raise ValueError if decoding `text` would take more than `limit` bytes."""
    if not decodes_within(text, limit):
        size = decoded_size(text)
        raise ValueError(f"decoding it would take {size / 2**20:.1f} MiB of memory; the limit is {limit / 2**20:g} MiB")


def _character_width(text: bytes) -> int:
    """Return the bytes per character to assume for the strings in `text`, based on its widest character.

    CPython stores all characters of a string at the width of the string's widest character.
    """
    if b"\\ud" in text or b"\\uD" in text or any(lead in text for lead in range(0xF0, 0xF5)):
        # Such a character takes four bytes. The other four bytes cover temporary copies: the decoder starts with one
        # byte per character, and copies the string to a wider buffer when it meets a wider character.
        return 8
    return 1 if text.isascii() and b"\\u" not in text else 2
