"""Index functions for fields: what they find, and what they do with what is not there or is no text."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers import NAMESPACE_INDEX, Indexer, MalformedObjectError, Object, ObjectKey, field_index
from informers.cache.columns import namespace_index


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
    "the same name further down": ("spec.nodeName", of(spec={"z": {"nodeName": "n1"}}), ()),
    "a member": ("phase", of(phase="Running"), ("Running",)),
    "something deep": ("a.b.c.d", of(a={"b": {"c": {"d": "e"}}}), ("e",)),
    "a name with dots": (("metadata", "labels", "app.kubernetes.io/name"), of(), ("x",)),
    "a name that is no identifier": (("spec", "a-b c"), of(spec={"a-b c": "d"}), ("d",)),
}


@pytest.mark.parametrize(("path", "obj", "values"), FOUND.values(), ids=FOUND)
def test_a_field_index_returns_the_values_at_its_path(path, obj, values):
    assert field_index(path)(obj) == values


@pytest.mark.parametrize("spec", [{"nodeName": 5}, {"nodeName": {}}, {"nodeName": [5]}, "text", ["n1"]])
def test_a_non_string_value_is_an_error_that_names_object_and_field(spec):
    with pytest.raises(MalformedObjectError, match=r"a.*: spec\.nodeName: "):
        field_index("spec.nodeName")(of(spec=spec))


@pytest.mark.parametrize("path", ["", ".", "spec.", ".spec", (), ("spec", "")])
def test_a_path_with_empty_names_is_refused(path):
    with pytest.raises(ValueError, match=r"invalid field path|path: expected names joined by dots"):
        field_index(path)


def test_a_field_index_works_as_an_ordinary_index_function():
    indexer = Indexer({"node": field_index("spec.nodeName")})
    indexer.add(obj := of(spec={"nodeName": "n1"}))
    assert indexer.by_index("node", "n1") == [obj]
    assert repr(field_index(["spec", "nodeName"])) == "field_index('spec.nodeName')"


CHANGE = st.tuples(st.sampled_from("ab"), st.none() | st.lists(st.sampled_from("xyz"), max_size=3))


@given(st.lists(st.lists(CHANGE, max_size=5), max_size=5))
def test_indexes_match_the_objects_after_each_batch(batches):
    def change(name, hosts):
        obj = Object.from_dict({"metadata": {"namespace": "ns", "name": name}, "spec": {"hosts": hosts}})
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
