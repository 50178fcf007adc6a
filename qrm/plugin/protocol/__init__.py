"""The messages and services of Katalyst's plugin protocol, which the .proto files in this directory define.

The message classes are built at import time from `descriptors.binpb`, which protoc compiled from the .proto files. We
use descriptors because they work with every version of the protobuf runtime. Generated Python modules would work with
at most two major versions. The descriptor pool is private, so that another copy of the protocol in the same process
does not cause a conflict.
"""

from importlib.resources import files
from typing import Any

from google.protobuf.descriptor_pb2 import FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass

__all__ = ["definitions"]

_POOL = DescriptorPool()
for _file in FileDescriptorSet.FromString((files(__package__) / "descriptors.binpb").read_bytes()).file:
    _POOL.AddSerializedFile(_file.SerializeToString())


def definitions(file: str) -> dict[str, Any]:
    """Return the message classes, the enum values and the `DESCRIPTOR` of a .proto file, as a dict keyed by name."""
    descriptor = _POOL.FindFileByName(file)
    messages = {name: GetMessageClass(message) for name, message in descriptor.message_types_by_name.items()}
    values = {value.name: value.number for enum in descriptor.enum_types_by_name.values() for value in enum.values}
    return {"DESCRIPTOR": descriptor, **messages, **values}
