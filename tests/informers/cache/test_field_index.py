"""Index functions for fields: what they find, and what they do with what is not there or is no text."""

from __future__ import annotations

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from informers import NAMESPACE_INDEX, Indexer, MalformedObjectError, Object, ObjectKey, field_index
from informers.cache.indexer import namespace_index
from informers.objects.object import prefetched_values
from informers.rest.decoder import ObjectDecoder


def of(**members) -> Object:
    return Object.from_dict({"metadata": {"name": "a", "labels": {"app.kubernetes.io/name": "x"}}, **members})


FOUND = {
    "a text": ("spec.nodeName", of(spec={"nodeName": "n1", "other": [1]}), ("n1",)),
    "an empty text": ("spec.nodeName", of(spec={"nodeName": ""}), ("",)),
    "several texts": ("spec.hosts", of(spec={"hosts": ["a", "b"]}), ("a", "b")),
    "an empty list": ("spec.hosts", of(spec={"hosts": []}), ()),
    "null": ("spec.nodeName", of(spec={"nodeName": None}), ()),
    "no such field": ("spec.nodeName", of(spec={}), ()),
    "no such member": ("spec.nodeName", of(), ()),
    "null on the way": ("spec.nodeName", of(spec=None), ()),
    "a member": ("phase", of(phase="Running"), ("Running",)),
    "something deep": ("a.b.c.d", of(a={"b": {"c": {"d": "e"}}}), ("e",)),
    "a name with dots": (("metadata", "labels", "app.kubernetes.io/name"), of(), ("x",)),
    "a name that is no identifier": (("spec", "a-b c"), of(spec={"a-b c": "d"}), ("d",)),
}


@pytest.mark.parametrize(("path", "obj", "values"), FOUND.values(), ids=FOUND)
def test_a_field_index_returns_the_values_at_its_path(path, obj, values):
    assert field_index(path)(obj) == values


def decoded(path, obj: Object) -> Object:
    """The object as it comes from a server, decoded while an index of this field exists."""
    decoder = ObjectDecoder("v1", "Any")
    decoder.page(page := b'{"kind": "List", "items": [%b]}' % obj.raw)  # learns the members
    decoder.source.remember(path)
    return decoder.page(page).items[0]


@pytest.mark.parametrize(("path", "obj", "values"), FOUND.values(), ids=FOUND)
def test_objects_remember_what_it_finds(path, obj, values):
    names = tuple(path.split(".")) if isinstance(path, str) else path
    received = decoded(names, obj)
    assert prefetched_values([received], names) == [values]
    assert field_index(path)(received) == values


MISLEADING = st.sampled_from(["nodeName", "other", ',"nodeName":', '","nodeName":"x"}', "a,", ":", "\\"])
NESTED = st.recursive(MISLEADING, lambda inner: st.lists(inner) | st.dictionaries(MISLEADING, inner), max_leaves=6)


@given(st.sampled_from(["nodeName", ":"]), st.dictionaries(MISLEADING, NESTED))
@example("nodeName", {"a": "", "nodeName": "right", "z": {"a": "", "nodeName": "wrong"}})
@example("nodeName", {"z": [{"a": "", "nodeName": "wrong"}]})
def test_the_same_name_in_a_nested_object_or_in_a_string_is_not_the_field(name, spec):
    def outcome(obj: Object):
        try:
            return field_index(("spec", name))(obj)
        except MalformedObjectError:
            return "invalid"

    assert outcome(decoded(("spec", name), of(spec=spec))) == outcome(of(spec=spec))


@pytest.mark.parametrize("path", [("metadata", "name"), ("metadata", "namespace"), ("kind",), ("spec", "nodeName")])
def test_the_index_asks_objects_that_do_not_remember(path):
    obj = Object.from_dict({"kind": "Any", "metadata": {"name": "a", "namespace": ""}, "spec": {"nodeName": None}})
    assert field_index(path)(decoded(path, obj)) == field_index(path)(obj)


@pytest.mark.parametrize("spec", [{"nodeName": 5}, {"nodeName": {}}, {"nodeName": [5]}, "text", ["n1"]])
def test_a_non_string_value_is_an_error_that_names_object_and_field(spec):
    with pytest.raises(MalformedObjectError, match=r"a.*: spec\.nodeName: "):
        field_index("spec.nodeName")(of(spec=spec))
    with pytest.raises(MalformedObjectError, match=r"a.*: spec\.nodeName: "):
        field_index("spec.nodeName")(decoded(("spec", "nodeName"), of(spec=spec)))


@pytest.mark.parametrize("path", ["", ".", "spec.", ".spec", (), ("spec", "")])
def test_a_path_with_empty_names_is_refused(path):
    with pytest.raises(ValueError, match="invalid field path"):
        field_index(path)


def test_a_field_index_works_as_an_ordinary_index_function():
    indexer = Indexer({"node": field_index("spec.nodeName")})
    indexer.add(obj := of(spec={"nodeName": "n1"}))
    assert indexer.by_index("node", "n1") == [obj]
    assert repr(field_index(["spec", "nodeName"])) == "field_index('spec.nodeName')"


CHANGE = st.tuples(st.sampled_from("ab"), st.none() | st.lists(st.sampled_from("xyz"), max_size=3), st.booleans())


@given(st.lists(st.lists(CHANGE, max_size=5), max_size=5))
def test_indexes_are_right_whether_objects_remember_their_values_or_not(batches):
    decoder = ObjectDecoder("v1", "Any")
    decoder.source.remember(("spec", "hosts"))

    def change(name, hosts, remembers):
        obj = Object.from_dict({"metadata": {"namespace": "ns", "name": name}, "spec": {"hosts": hosts}})
        if remembers:
            (obj,) = decoder.page(b'{"items": [%b]}' % obj.raw)
        return ObjectKey("ns", name), None if hosts is None else obj

    indexer = Indexer({"host": field_index("spec.hosts"), NAMESPACE_INDEX: namespace_index})
    for batch in batches:
        indexer.apply([change(*obj) for obj in batch])
        found = {(host, key) for host in "xyz" for key in indexer.index_keys("host", host)}
        assert found == {(host, obj.key) for obj in indexer.list() for host in obj["spec"]["hosts"]}
        assert set(indexer.index_values("host")) == {host for host, _ in found}
        assert indexer.index_keys(NAMESPACE_INDEX, "ns") == sorted(indexer.keys())


def test_an_updated_object_does_not_keep_a_second_copy_of_its_key():
    indexer = Indexer()
    indexer.add(of())
    indexer.update(of(spec={}))
    assert indexer.list()[0].key is indexer.keys()[0]
