"""Finds the objects that the key of an `s3` URL, or an entry of an index, selects in a bucket.

As in Sedna, a key is a *prefix*, so `model.ckpt` also selects `model.ckpt.index`. Unlike in Sedna, a key that names a
folder selects only that folder and the files `KEY.*` beside it, so `v1` does not select `v10`.

Stores list their keys in different orders. Amazon compares bytes, and lists `cat-2/` before `cat/`. SeaweedFS lists one
folder after another, and starts with `cat/`. We use the order to save requests, but never to conclude that an object is
missing. The functions here do no I/O of their own.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from itertools import accumulate, takewhile
from typing import NamedTuple

from pysedna.sedna.downloader.outcome import DownloadError, Failure, UnreachableError

MAX_OBJECTS = 1_000_000


class Item(NamedTuple):
    """An object in a list of a bucket. A key that ends with a slash only marks a folder."""

    key: str
    size: int = 0
    etag: str = ""
    modified: str = ""


class Page(NamedTuple):
    """A part of a list. `next_marker` is the key after which the next page starts, or None for the last page."""

    items: Sequence[Item]
    next_marker: str | None


type ListPage = Callable[[str, str], Page]
"""Takes a prefix and a marker, and returns the first page of the keys with that prefix that follow the marker."""


def select(key: str, items: Sequence[Item]) -> list[Item]:
    """Return the files that `key` selects among objects whose keys start with `key`."""
    files = [item for item in items if not item.key.endswith("/")]
    if not key or key.endswith("/") or not any(item.key.startswith(f"{key}/") for item in items):
        return files
    inside = [item for item in files if item.key.startswith(f"{key}/")]
    beside = [item for item in files if item.key.startswith(f"{key}.") and "/" not in item.key[len(key) :]]
    # The pod cannot have a file and a folder of the same name, so the folder wins unless it is empty.
    return (inside or [item for item in files if item.key == key]) + beside


def find(keys: Collection[str], list_page: ListPage) -> Iterator[tuple[str, list[Item]]]:
    """Yield each key with the files that it selects, in the order of the keys.

    An index may have many thousands of entries, and the bucket may have millions of other objects. So we request a page
    that starts at the next entry, and use that page for all entries whose objects it has. Any other entry gets a
    request of its own.
    """
    waiting = set(keys)
    common = _common_prefix(waiting)
    known: dict[str, list[Item]] = {}
    reached: str | None = ""  # the end of the latest page, or None if that page has reached the end of the bucket
    for key in sorted(waiting):
        if key not in known and len(waiting) > 1 and reached is not None and key > reached:
            marker = key[:-1] if key != common else ""
            page = list_page(common, marker)
            known |= _found_in(page, marker, waiting)
            reached = page.next_marker
        if (items := known.pop(key, None)) is None:
            items = _candidates(key, list_page)
            if items:
                reached = ""  # the page has missed an object, so the next entries may be elsewhere in the list too
        waiting.remove(key)
        yield key, select(key, items)


def _common_prefix(keys: Collection[str]) -> str:
    """Return the text with which all keys begin. The text may end in the middle of a name."""
    letters = zip(min(keys, default=""), max(keys, default=""), strict=False)
    return "".join(first for first, _ in takewhile(lambda pair: pair[0] == pair[1], letters))


def check_count(count: int) -> None:
    """Raise DownloadError if a download would have too many objects to keep their list in memory."""
    if count > MAX_OBJECTS:
        raise DownloadError(Failure.INCOMPLETE, f"the URL selects more than {MAX_OBJECTS} objects")


def _found_in(page: Page, marker: str, keys: Collection[str]) -> dict[str, list[Item]]:
    """Return the objects that start with each of `keys`, for those keys whose objects are all on this page.

    In either order, the objects with one prefix follow each other. So they are all on the page unless the page begins
    or ends among them. `marker` is the key after which the page begins.
    """
    cut = {*accumulate(marker), *accumulate(page.next_marker or "")}
    found = defaultdict(list)
    for item in sorted(page.items):
        for prefix in accumulate(item.key):
            if prefix in keys and prefix not in cut:
                found[prefix].append(item)
    return found


def _candidates(key: str, list_page: ListPage) -> list[Item]:
    """Return all objects that `key` may select. A large folder with a similar name is not listed to its end."""
    first = list_page(key, "")
    if first.next_marker is not None and key and not key.endswith("/") and (inside := _list(f"{key}/", list_page)):
        return [*(item for item in first.items if item.key == key), *inside, *_list(f"{key}.", list_page)]
    return _list(key, list_page, first)


def _list(prefix: str, list_page: ListPage, first: Page | None = None) -> list[Item]:
    """Return all objects whose keys start with `prefix`. `first` is the first page, if the caller already has it."""
    page, markers = first or list_page(prefix, ""), {""}
    items = list(page.items)
    while (marker := page.next_marker) is not None:
        if marker in markers:
            raise UnreachableError("the list of objects does not advance")
        markers.add(marker)
        page = list_page(prefix, marker)
        items += page.items
        check_count(len(items))
    return [item for item in items if item.key.startswith(prefix)]
