"""Reads and writes YAML as kubectl does.

Kubernetes converts YAML to JSON with the Go package `sigs.k8s.io/yaml`, and no Python library implements the same
dialect. In that dialect, `y` and `off` are booleans and `0644` is octal, as in YAML 1.1. Unlike in YAML 1.1, `24:00`,
dates and `=` are strings.

This module parses the syntax with the C library libyaml, from which the Go parser was ported. The module's own code
then decides whether each value is a string, a number, a boolean or null. Errors never quote a value, because the input
may be a kubeconfig or a Secret.

The values of valid JSON come from a JSON decoder, because the YAML parser would change some characters in strings.
"""

import base64
import json
import math
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from typing import Any, NamedTuple

import msgspec
import yaml

from informers.errors import YAMLError
from informers.support.arguments import checked

__all__ = ["dump", "load", "load_all"]

type FieldPath = tuple[str | int, ...]

_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # PyYAML can be built without libyaml
_DUMPER = getattr(yaml, "CSafeDumper", yaml.SafeDumper)
_RESOLVER: Any = yaml.resolver.Resolver()
_TAG = "tag:yaml.org,2002:"
_TAGGED_TYPES = {
    f"{_TAG}bool": (bool,),
    f"{_TAG}int": (int,),
    f"{_TAG}float": (int, float),
    f"{_TAG}null": (type(None),),
}
_KEYWORDS = {
    spelling: value
    for value, words in [
        (True, ["y", "yes", "true", "on"]),
        (False, ["n", "no", "false", "off"]),
        (None, ["", "~", "null"]),
        (math.inf, [".inf", "+.inf", "-.inf"]),
    ]
    for word in words
    for spelling in (word, word.title(), word.upper())
} | dict.fromkeys([".nan", ".NaN", ".NAN"], math.nan)
_INTEGER = re.compile(r"[-+]?(0[xX][0-9a-fA-F]+|0[oO][0-7]+|0[bB][01]+|(?P<octal>0[0-7]*)|[1-9][0-9]{,19})")
_FLOAT = re.compile(r"[-+]?(\.[0-9]+|[0-9]+(\.[0-9]*)?)([eE][-+]?[0-9]+)?")
_SEPARATOR = re.compile(r"^---(.*)", re.MULTILINE)
_JSON_OBJECT = re.compile(r"\s*(?=\{)")
_YAML_LINE_BREAK = re.compile(r"[\x85\u2028\u2029]")  # in JSON, these are ordinary characters
_MAX_DEPTH = 250
_MAX_ALIASED = 1 << 20
"""The maximum size to which the YAML aliases of one input may expand, counted in values and characters.

Without a limit, a few nested aliases could exhaust the memory.
"""


class _Options(NamedTuple):
    """Lines take memory for each level of each value, so they are recorded only on request. `strict` needs them."""

    has_lines: bool = False
    strict: bool = False


@dataclass(frozen=True, slots=True)
class Document:
    """A YAML document with the line numbers of its fields, for use in error messages."""

    value: Any
    lines: Mapping[FieldPath, int]

    def line(self, *path: str | int) -> int:
        """Return the line number of a field, counted from 1.

        If the field does not exist, return the line number of its nearest existing parent.

        :param path: names and list indexes, such as ``"spec", "ports", 0``
        """
        while path not in self.lines:
            path = path[:-1]
        return self.lines[path]


@checked
def load(text: str | bytes) -> Any:
    """Return the first document of `text`, or None if it has none. See `load_all`.

    :param text: YAML or JSON
    :raises YAMLError: the text is invalid
    """
    return next((document.value for document in _documents(text, _Options())), None)


@checked
def load_all(text: str | bytes) -> list[Any]:
    """Return the non-empty documents of `text`, each as plain data like the result of `json.loads`.

    :param text: YAML or JSON. Bytes are UTF-8, or UTF-16 with a byte order mark.
    :raises YAMLError: if the text is malformed or cannot be converted to JSON.
    """
    return [document.value for document in _documents(text, _Options())]


def load_documents(text: str | bytes, *, strict: bool = False) -> Iterator[Document]:
    """Like `load_all`, but yield the documents of `text` one by one, with the line numbers of their fields.

    :param text: YAML or JSON
    :param strict: reject a key that occurs twice in a mapping. Otherwise the last value wins, as in kubectl.
    :raises YAMLError: the text is invalid
    """
    return _documents(text, _Options(has_lines=True, strict=strict))


def _documents(text: str | bytes, options: _Options) -> Iterator[Document]:
    try:
        value = msgspec.json.Decoder(float_hook=_resolve).decode(text)
    except msgspec.DecodeError, UnicodeError, RecursionError:
        value = None
    if value is not None:
        yield Document(value, _json_lines(text, options) if options.has_lines else {(): 1})
        return
    try:
        yield from _Reader(yaml.parse(text, _LOADER), options).documents()
    except yaml.MarkedYAMLError as error:
        line = error.problem_mark.line + 1 if error.problem_mark else 1
        raise YAMLError(error.problem or "syntax error", line) from None
    except yaml.reader.ReaderError, UnicodeError:
        raise YAMLError("expected UTF-8 text without control characters", 1) from None


def load_objects(text: str) -> Iterator[Document]:
    """Yield the objects that `kubectl apply -f` finds in the text of a file. A list is replaced by its items.

    Where kubectl would silently skip the rest of a document, this function raises an error.

    :param text: YAML documents, or JSON objects that follow each other
    :raises YAMLError: the text is invalid
    """
    offset = 0
    for part in _parts(text):
        try:
            documents = list(load_documents(part))
        except YAMLError as error:
            raise YAMLError(error.problem, offset + error.line) from None
        if len(documents) > 1:
            raise YAMLError("expected a line with --- between two documents", offset + documents[1].line())
        for document in documents:
            yield from _items(Document(document.value, {path: offset + n for path, n in document.lines.items()}))
        offset += part.count("\n")


def dump(document: object) -> str:
    """Return YAML that kubectl reads as `document`. Keys keep their order.

    :param document: mappings, sequences, strings, numbers, booleans and None; for example, an `Object`.
    :raises TypeError: for a value or key of another type.
    :raises ValueError: for infinity and NaN, which kubectl rejects.
    """
    start, end = (yaml.StreamStartEvent(), yaml.DocumentStartEvent()), (yaml.DocumentEndEvent(), yaml.StreamEndEvent())
    text: str = yaml.emit(chain(start, _events(document), end), Dumper=_DUMPER)
    return text


def dump_all(documents: Iterable[object]) -> str:
    """Return `documents` as one YAML text, with `---` before each document. See `dump`.

    :param documents: values that `dump` accepts
    """
    return "".join(f"---\n{dump(document)}" for document in documents)


def _parts(text: str) -> Iterator[str]:
    """Cut `text` into documents as kubectl does before it parses them. All line breaks are kept."""
    start = count = 0
    with suppress(ValueError, RecursionError):  # the rest is not JSON, but it may be YAML
        while opening := _JSON_OBJECT.match(text, start):
            _, end = json.JSONDecoder().raw_decode(text, opening.end())
            yield from ("\n" * opening[0].count("\n"), text[opening.end() : end])
            start, count = end, count + 1
    if count > 1 and (rest := text[start:].lstrip()):  # after two JSON objects, kubectl no longer tries YAML
        raise YAMLError("expected another JSON object", text.count("\n", 0, -len(rest)) + 1)
    for separator in _SEPARATOR.finditer(text, start):
        if separator[1].partition("#")[0].strip():
            raise YAMLError("expected only a comment after ---", text.count("\n", 0, separator.start()) + 1)
        yield text[start : separator.start()]
        start = separator.end() + 1
        yield "\n"
    if text[start:].strip(" \t\r\n"):
        yield text[start:]


def _items(document: Document) -> list[Document]:
    """Return the items of a list, or else the document itself. To kubectl, every kind with `items` is a list."""
    value = document.value
    if not isinstance(value, dict) or "items" not in value or not isinstance(value.get("kind"), str):
        return [document]
    if not isinstance(value["items"], list | None):
        raise YAMLError("expected a list after items", document.line("items"))
    # In a list from the API server, such as a PodList, the items do not repeat their type.
    implied = {"apiVersion": value.get("apiVersion"), "kind": value["kind"].removesuffix("List")}
    lines: dict[str | int, dict[FieldPath, int]] = {}
    for path, line in document.lines.items():
        if len(path) > 1 and path[0] == "items":
            lines.setdefault(path[1], {})[path[2:]] = line
    items = []
    for index, item in enumerate(value["items"] or ()):
        line = document.line("items", index)
        if isinstance(item, dict) and isinstance(item.get("items"), list):
            raise YAMLError("expected an object, got a list inside a list", line)
        untyped = isinstance(item, dict) and not any(map(item.get, implied))
        items.append(Document(item | implied if untyped else item, lines.get(index, {(): line})))
    return items


def _json_lines(text: str | bytes, options: _Options) -> Mapping[FieldPath, int]:
    """Return the line numbers of the fields in valid JSON, which only the YAML parser can tell.

    Some JSON is not valid YAML 1.1, for example a string with an emoji that is escaped as a surrogate pair. All fields
    of such a document are reported on its first line.
    """
    text = text if isinstance(text, str) else text.decode()
    escaped = _YAML_LINE_BREAK.sub(lambda match: f"\\u{ord(match[0]):04x}", text)
    try:
        return next(_Reader(yaml.parse(escaped, _LOADER), options).documents()).lines
    except yaml.YAMLError:
        return {(): 1}


class _Reader:
    """Builds documents from the events of the parser."""

    def __init__(self, events: Iterator[Any], options: _Options) -> None:
        self._events = events
        self._has_lines, self._strict = options
        self._anchors: dict[str, Any] = {}
        self._lines: dict[FieldPath, int] = {}
        self._aliased = 0

    def documents(self) -> Iterator[Document]:
        for event in self._events:
            if isinstance(event, yaml.NodeEvent):
                self._anchors, self._lines = {}, {(): _line(event)}
                if (value := self._read(event, (), 0)) is not None:
                    yield Document(value, self._lines)

    def _read(self, event: Any, path: FieldPath, depth: int) -> Any:
        if depth > _MAX_DEPTH:
            raise YAMLError(f"exceeded max depth of {_MAX_DEPTH}", _line(event))
        if isinstance(event, yaml.AliasEvent):
            if event.anchor not in self._anchors:
                raise YAMLError("the alias refers to an unknown anchor, or to one that contains it", _line(event))
            return self._copy(self._anchors[event.anchor], depth, _line(event))
        if isinstance(event, yaml.ScalarEvent):
            value = _read_scalar(event)
        elif isinstance(event, yaml.MappingStartEvent):
            value = self._read_mapping(path, depth + 1)
        else:
            value = self._read_sequence(path, depth + 1)
        if event.anchor:
            self._anchors[event.anchor] = value
        return value

    def _read_sequence(self, path: FieldPath, depth: int) -> list[Any]:
        items: list[Any] = []
        while not isinstance(event := next(self._events), yaml.SequenceEndEvent):
            items.append(self._read(event, self._enter(path, len(items), event), depth))
        return items

    def _read_mapping(self, path: FieldPath, depth: int) -> dict[str, Any]:
        fields: dict[str, Any] = {}
        while not isinstance(event := next(self._events), yaml.MappingEndEvent):
            key = _format_key(self._read(event, path, depth), _line(event))
            if self._strict and (*path, key) in self._lines:
                raise YAMLError(f'found duplicate key "{key}"', _line(event))
            value = self._read(next(self._events), self._enter(path, key, event), depth)
            if key == "<<" and isinstance(event, yaml.ScalarEvent) and not event.style:
                # The merge key "<<" copies fields from another mapping. As in kubectl, the copied fields override the
                # fields that precede the merge key. This differs from the YAML specification.
                for merged in reversed(value) if isinstance(value, list) else [value]:
                    if not isinstance(merged, dict):
                        raise YAMLError("expected a mapping or a list of mappings after <<", _line(event))
                    fields.update(merged)
            else:
                fields[key] = value
        return fields

    def _enter(self, parent: FieldPath, key: str | int, event: Any) -> FieldPath:
        """Record the line of a field if lines are wanted, and return the path for the field's content."""
        if not self._has_lines:
            return parent
        self._lines[path := (*parent, key)] = _line(event)
        return path

    def _copy(self, value: Any, depth: int, line: int) -> Any:
        self._aliased += 1 + (len(value) if isinstance(value, str) else 0)
        if self._aliased > _MAX_ALIASED or depth > _MAX_DEPTH:
            raise YAMLError("document contains excessive aliasing", line)
        if isinstance(value, dict):
            return {self._copy(key, depth, line): self._copy(item, depth + 1, line) for key, item in value.items()}
        if isinstance(value, list):
            return [self._copy(item, depth + 1, line) for item in value]
        return value


def _line(event: Any) -> int:
    return int(event.start_mark.line) + 1


def _format_key(key: object, line: int) -> str:
    if isinstance(key, str):
        return key
    if isinstance(key, int | float):
        return str(key).lower()
    raise YAMLError("expected a string, a number or a boolean as key", line)


def _read_scalar(event: yaml.ScalarEvent) -> Any:
    if event.tag == f"{_TAG}binary":
        with suppress(ValueError):
            return base64.b64decode(event.value.replace("\n", ""), validate=True).decode(errors="replace")
        raise YAMLError("expected base64 after !!binary", _line(event))
    types = _TAGGED_TYPES.get(event.tag or "")
    if types is None and (event.tag or event.style):
        return event.value
    value = _resolve(event.value)
    if types is not None and type(value) not in types:
        raise YAMLError("the value does not have the type of its tag", _line(event))
    if isinstance(value, float) and not math.isfinite(value):
        raise YAMLError("expected a finite number", _line(event))
    return value


def _resolve(text: str) -> str | float | None:
    """Return the value of an unquoted scalar: a boolean, None, a number, or else the text itself."""
    if text in _KEYWORDS:
        return _KEYWORDS[text]
    if text[0] in "+-0123456789":
        digits = text.replace("_", "")
    elif text[0] == ".":
        digits = re.sub(r"(?<=[0-9])_(?=[0-9])", "", text)
    else:
        return text
    if match := _INTEGER.fullmatch(digits):
        integer = int(digits, 8 if match["octal"] else 0)
        if -(2**63) <= integer < 2**64:
            return integer
    if _FLOAT.fullmatch(digits) and math.isfinite(number := float(digits)):
        # kubectl's conversion to JSON writes 1.0 as 1, so a float with a whole value becomes an integer here too.
        return int(number) if number.is_integer() and abs(number) < 2**63 else number
    return text


def _events(data: object) -> Iterator[yaml.Event]:
    """Yield the events from which PyYAML writes a value. They have no aliases."""
    if isinstance(data, str):
        yield _string_event(str.__str__(data))  # libyaml takes no subclass of str
    elif isinstance(data, Mapping):
        yield yaml.MappingStartEvent(None, None, implicit=True, flow_style=False)
        for key, value in data.items():
            if not isinstance(key, str | int | float):
                raise TypeError(f"expected a string, a number or a boolean as key, got {type(key).__name__}")
            yield from _events(key)
            yield from _events(value)
        yield yaml.MappingEndEvent()
    elif isinstance(data, Sequence) and not isinstance(data, bytes | bytearray | memoryview):
        yield yaml.SequenceStartEvent(None, None, implicit=True, flow_style=False)
        for item in data:
            yield from _events(item)
        yield yaml.SequenceEndEvent()
    elif isinstance(data, float) and not math.isfinite(data):
        raise ValueError(f"expected a finite number, got {data}")
    elif data is None or isinstance(data, int | float):
        text = yaml.representer.SafeRepresenter().represent_data(msgspec.to_builtins(data)).value
        yield yaml.ScalarEvent(None, None, (True, False), text)
    else:
        raise TypeError(f"expected a value that JSON can represent, got {type(data).__name__}")


def _string_event(text: str) -> yaml.ScalarEvent:
    """Quote a string if kubectl or another reader of YAML would otherwise take it for a boolean, a number or a date."""
    is_plain = _resolve(text) == text and _RESOLVER.resolve(yaml.ScalarNode, text, (True, False)) == f"{_TAG}str"
    return yaml.ScalarEvent(None, None, (True, True), text, style="|" if "\n" in text else None if is_plain else "'")
