"""`assert_round_trips`: searches for an object that changes when it is converted to another API version and back."""

from __future__ import annotations  # lets `inspect.signature` work although hypothesis is imported late

import json
import operator
from collections.abc import Callable, Mapping
from difflib import get_close_matches
from random import Random
from typing import TYPE_CHECKING, Any

from informers import Json, kind_of
from informers.objects import from_object
from informers.support import checked, describe_exception, needs_extra
from pysedna.controller import Conversion, Manager, crd
from pysedna.controller.webhooks.conversion import convert, encode
from pysedna.testing.convergence.states import changes

if TYPE_CHECKING:
    from hypothesis.strategies import SearchStrategy

_METADATA = {"name": "example", "namespace": "default"}
_LABELED = {**_METADATA, "labels": {"app": "example"}, "annotations": {"note": "example"}}


@checked
def assert_round_trips(
    setup: Callable[[Manager], object],
    *,
    strategies: Mapping[type, Mapping[str, SearchStrategy[Any]]] | None = None,
    max_examples: int = 100,
) -> None:
    """Check that objects are unchanged after a conversion to another version and back, as Kubernetes requires.

    Each conversion is checked in both directions. Hypothesis generates the objects, including their status, from a
    fixed seed. All generated objects satisfy the schema and its validation rules. This function needs the extra
    ``testing``, or ``localcluster`` if the kind has CEL rules.

    :param setup: a function that declares the conversions with `Manager.conversion`
    :param strategies: Hypothesis strategies for fields in which your code accepts fewer values than the schema allows.
        The outer key is the class, and the inner key is the path of the field:
        ``{CronJob: {".spec.schedule": st.sampled_from(["0 * * * *"])}}``. The strategies must generate JSON values. In
        a path, ``[]`` stands for the items of a list or dict, as in ".spec.ports[].name"
    :param max_examples: the number of objects per conversion and direction
    :raises AssertionError: an object does not survive the round trip. The message shows the smallest such object, and
        either the fields that changed or the exception that the conversion raised
    :raises ValueError: `setup` declares no conversion, `strategies` has an unknown class or path, or no generated
        object satisfies the validation rules
    """
    __tracebackhide__ = True
    with needs_extra("testing", "assert_round_trips"):
        import hypothesis  # noqa: F401

        from pysedna.testing.fake.client import FakeClient

    manager = Manager(FakeClient(), name="test", http=None)
    setup(manager)
    conversions, strategies = manager.conversions(), strategies or {}
    if not conversions:
        raise ValueError("setup must declare a conversion with manager.conversion(...)")
    for cls in strategies:
        if not any(cls in (conversion.hub, conversion.spoke) for conversion in conversions):
            raise ValueError(f"strategies: expected the hub or a spoke of a conversion, got {cls!r}")
    for conversion in conversions:
        for source, target in ((conversion.hub, conversion.spoke), (conversion.spoke, conversion.hub)):
            trip = _RoundTrip(conversion, source, target)
            if (smallest := trip.search(strategies.get(source, {}), max_examples)) is not None:
                trip.check(smallest)


class _RoundTrip:
    """The conversion of objects from one version to another and back."""

    def __init__(self, conversion: Conversion, source: type[Any], target: type[Any]) -> None:
        self._conversions, self._source = [conversion], source
        (self._start, self._kind), self._other = kind_of(source), kind_of(target).api_version

    def search(self, overrides: Mapping[str, SearchStrategy[Any]], max_examples: int) -> Json | None:
        """Return the smallest generated object that does not survive the round trip, or None if all objects do."""
        from hypothesis import HealthCheck, Phase, errors, find, settings

        options = settings(
            max_examples=max_examples,
            database=None,
            deadline=None,
            phases=[Phase.generate, Phase.shrink],
            suppress_health_check=list(HealthCheck),
        )
        try:
            return find(self._objects(overrides), self._fails, settings=options, random=Random(0))
        except errors.NoSuchExample:
            return None
        except errors.Unsatisfiable:
            name = self._source.__name__
            raise ValueError(f"no generated {name} is valid: pass strategies for the fields that have rules") from None

    def check(self, obj: Json) -> None:
        """Raise AssertionError unless `obj` is unchanged after a conversion to the other version and back."""
        __tracebackhide__ = True
        lines = [_show(obj)]
        title = f"{self._kind} from {_version(self._start)} to {_version(self._other)} and back"
        try:
            converted = convert(obj, self._other, self._conversions)
            lines.append(_show(converted))
            _check_metadata(converted["metadata"])
            back = convert(converted, self._start, self._conversions)
        except Exception as error:
            lines.append(describe_exception(error))
            lines.append("If your webhook denies such objects, pass strategies for their fields.")
            raise AssertionError("\n".join([f"converting {title} fails. The smallest example:", *lines])) from error
        before, after = from_object(obj, self._source), from_object(back, self._source)
        if before != after and (changed := [*changes(encode(before), encode(after))]):
            lines += ["Before (-) and after (+):", *changed]
            raise AssertionError("\n".join([f"converting {title} changes it. The smallest example:", *lines]))

    def _fails(self, obj: Json) -> bool:
        try:
            self.check(obj)
        except AssertionError:
            return True
        return False

    def _objects(self, overrides: Mapping[str, SearchStrategy[Any]]) -> SearchStrategy[Json]:
        """Return a strategy for valid objects that have their defaults, as the API server would store them."""
        from hypothesis import strategies as st

        from pysedna.testing.apiserver.registry.schema import StructuralSchema
        from pysedna.testing.schema_strategies import paths, values

        schema = crd(self._source)["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
        headers = [{"apiVersion": self._start, "kind": self._kind, "metadata": each} for each in (_METADATA, _LABELED)]
        fields = {name: field for name, field in schema["properties"].items() if name not in headers[0]}
        required = [name for name in schema.get("required", ()) if name in fields]
        body = {"type": "object", "properties": fields, "required": required}
        known = paths(body)
        for path in overrides:
            if path not in known:
                hint = "".join(f"; did you mean {close!r}?" for close in get_close_matches(path, known, n=1))
                raise ValueError(f"strategies: {self._source.__name__} has no field {path!r}{hint}")
        server = StructuralSchema(schema)
        objects = st.builds(operator.or_, st.sampled_from(headers), values(body, overrides)).map(server.default)
        return objects.filter(lambda obj: not server.problems(obj))


def _check_metadata(metadata: Json) -> None:
    """Raise ValueError for a label or annotation that makes the API server reject the result of a conversion."""
    from pysedna.testing.apiserver.store.naming import annotation_problems, label_problems

    labels, annotations = metadata.get("labels"), metadata.get("annotations", {})
    for problem in (*label_problems(labels, "metadata.labels"), *annotation_problems(annotations)):
        raise ValueError(f"{problem.field}: {problem.message}")


def _version(api_version: str) -> str:
    return api_version.partition("/")[2]


def _show(obj: Json) -> str:
    """Format a generated object as one line, leaving out the fields that are the same in all generated objects."""
    shown = {name: value for name, value in obj.items() if name not in ("apiVersion", "kind", "metadata")}
    if added := {name: value for name, value in obj["metadata"].items() if name not in _METADATA}:
        shown["metadata"] = added
    return f"    {_version(obj['apiVersion'])}: {json.dumps(shown, sort_keys=True)}"
