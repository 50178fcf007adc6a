"""Which objects a key selects, in whatever order a store lists them."""

from collections.abc import Callable, Iterable
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pysedna.sedna.downloader import s3_objects
from pysedna.sedna.downloader.outcome import DownloadError, UnreachableError
from pysedna.sedna.downloader.s3_objects import Item, Page, find, select


def by_folder(key: str) -> list[str]:
    """The order of SeaweedFS."""
    return key.split("/")


class Bucket:
    def __init__(self, keys: Iterable[str], order: Callable[[str], Any] = str, page_size: int = 1000) -> None:
        self.keys, self.order, self.page_size, self.requests = sorted(keys, key=order), order, page_size, 0

    def page(self, prefix: str, marker: str) -> Page:
        self.requests += 1
        keys = [key for key in self.keys if key.startswith(prefix) and self.order(key) > self.order(marker)]
        listed = keys[: self.page_size]
        return Page([Item(key) for key in listed], listed[-1] if listed != keys else None)

    def find(self, *keys: str) -> dict[str, list[str]]:
        return {key: sorted(item.key for item in items) for key, items in find(keys, self.page)}


@pytest.mark.parametrize("page_size", [1, 1000])
@pytest.mark.parametrize(
    ("key", "selected", "others"),
    [
        ("owl", ["owl/a", "owl/deep/b"], ["owl-large/a", "owl_backup.tar.gz", "owls"]),
        ("v1", ["v1/a"], ["v1.1/a", "v10/a"]),
        ("m", ["m.data-0-of-1", "m.index", "m/events"], []),
        ("owl/", ["owl/a"], ["owl.index", "owl/"]),
        ("owl", ["owl/a"], ["owl"]),
        ("owl", ["owl"], ["owl/", "owls"]),
        ("owl", [], ["owl/", "owl_backup.tar.gz"]),
        ("m.onnx", ["m.onnx", "m.onnx.md5", "m.onnx_data"], ["m"]),
        ("net", ["net-0000.params", "net-symbol.json"], []),
        ("", [".a", "a/b", "c"], ["a/"]),
    ],
)
def test_a_key_is_a_prefix_unless_it_names_a_folder(
    key: str, selected: list[str], others: list[str], page_size: int
) -> None:
    assert Bucket(selected + others, page_size=page_size).find(key) == {key: selected}


KEYS = st.sets(st.from_regex(r"[ab][a.-]?(/[ab][a.-]?){0,2}", fullmatch=True), min_size=1, max_size=30)


@given(KEYS, KEYS, st.sampled_from([str, by_folder]), st.integers(1, 8), st.data())
def test_each_entry_gets_its_objects_whatever_the_order_and_the_pages(
    keys: set[str], other_entries: set[str], order: Callable[[str], Any], page_size: int, data: st.DataObject
) -> None:
    keys = {key for key in keys if not any(other.startswith(f"{key}/") for other in keys)}  # as in a file system
    entries = other_entries | data.draw(st.sets(st.sampled_from(sorted(keys))))
    expected = {
        entry: sorted(item.key for item in select(entry, [Item(key) for key in keys if key.startswith(entry)]))
        for entry in entries
    }
    assert Bucket(keys, order, page_size).find(*entries) == expected


@pytest.mark.parametrize("order", [str, by_folder])
@pytest.mark.parametrize("rest", ["", ".jpg", "/frame.jpg"], ids=["keys", "stems", "folders"])
def test_an_index_needs_about_one_request_for_each_page_of_samples(order: Callable[[str], Any], rest: str) -> None:
    keys = [f"{folder}/{number:03}" for folder in ("cat", "cat-2", "dog") for number in range(700)]
    bucket = Bucket([key + rest for key in keys], order)
    assert bucket.find(*keys) == {key: [key + rest] for key in keys}
    assert bucket.requests <= 6


def test_only_the_selected_folder_counts_towards_the_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(s3_objects, "MAX_OBJECTS", 10)
    bucket = Bucket(["train/a", *(f"train-full/{number}" for number in range(20))], page_size=2)
    assert bucket.find("train") == {"train": ["train/a"]}
    with pytest.raises(DownloadError, match="more than 10 objects"):
        bucket.find("train-full")


def test_a_list_that_does_not_advance_is_an_error() -> None:
    with pytest.raises(UnreachableError, match="does not advance"):
        list(find(["a/"], lambda prefix, marker: Page([Item("a/1")], "a/1")))
