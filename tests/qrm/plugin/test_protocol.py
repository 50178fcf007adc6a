"""The messages of the plugin protocol are those that the .proto files define, and that Katalyst uses."""

import os
import re
from pathlib import Path
from typing import Any

import pytest
from google.protobuf.descriptor import FileDescriptor

import qrm.plugin.protocol
from qrm.plugin.protocol import pluginregistration_pb2, resourceplugin_pb2

FOLDER = Path(qrm.plugin.protocol.__file__).parent
ORIGINAL = "KATALYST_PROTO"

type Definitions = dict[str, dict[str, tuple[str, int]]]


def in_proto(text: str) -> Definitions:
    """Return the types and numbers of what the text of a .proto file defines, by message, enum or service and name."""
    text = re.sub(r"//.*|[{]\s*[}]", "", text)
    found = {}
    for name, body in re.findall(
        r"^(?:message|enum|service)\s+(\w+)\s*(?:\{(.*?)^\})?", text, re.MULTILINE | re.DOTALL
    ):
        fields = re.findall(r"([\w<>, ]*?)\s*\b(\w+)\s*=\s*(\d+)\s*;", body)
        calls = re.findall(r"rpc\s+(\w+)\s*\((\w+)\)", body)
        found[name] = {field: (type.replace(" ", ""), int(number)) for type, field, number in fields}
        found[name] |= {call: (request, 0) for call, request in calls}
    return found


def numbers(definitions: Definitions) -> dict[str, dict[str, int]]:
    return {name: {key: number for key, (_, number) in fields.items()} for name, fields in definitions.items()}


@pytest.mark.parametrize("module", [resourceplugin_pb2, pluginregistration_pb2], ids=["resource", "registration"])
def test_the_descriptors_were_made_from_the_current_proto_files(module: Any) -> None:
    file: FileDescriptor = module.DESCRIPTOR
    built = {name: {field.name: field.number for field in of.fields} for name, of in file.message_types_by_name.items()}
    built |= {name: {value.name: value.number for value in of.values} for name, of in file.enum_types_by_name.items()}
    built |= {name: dict.fromkeys(of.methods_by_name, 0) for name, of in file.services_by_name.items()}
    assert numbers(in_proto((FOLDER / file.name).read_text())) == built


@pytest.mark.skipif(ORIGINAL not in os.environ, reason=f"{ORIGINAL} does not name the api.proto of kubewharf/kubelet")
def test_the_protocol_is_that_of_katalyst() -> None:
    ours = (FOLDER / "resourceplugin.proto").read_text()
    assert in_proto(Path(os.environ[ORIGINAL]).read_text()) == in_proto(ours)
