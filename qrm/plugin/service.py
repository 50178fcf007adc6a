"""Serve and call gRPC services from their descriptors, which needs no generated code."""

import logging
import re
from collections.abc import Callable
from typing import Any

import grpc
from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor
from google.protobuf.message import Message
from google.protobuf.message_factory import GetMessageClass

from qrm.errors import InvalidOomPriority, InvalidRequest, NotAllocated, NotEnoughMemory, QrmError

_log = logging.getLogger(__name__)

_CODES: dict[type[Exception], grpc.StatusCode] = {
    InvalidOomPriority: grpc.StatusCode.INVALID_ARGUMENT,
    InvalidRequest: grpc.StatusCode.INVALID_ARGUMENT,
    NotAllocated: grpc.StatusCode.NOT_FOUND,
    NotEnoughMemory: grpc.StatusCode.RESOURCE_EXHAUSTED,
    NotImplementedError: grpc.StatusCode.UNIMPLEMENTED,
    OSError: grpc.StatusCode.UNAVAILABLE,
}
"""The gRPC status code for each exception that a method may raise. All other exceptions become INTERNAL."""

type Method = Callable[[Any, grpc.ServicerContext], Message]


type Before = Callable[[str, grpc.ServicerContext, Any], None]


def service_handler(
    service: ServiceDescriptor, implementation: object, *, before: Before = lambda name, context, request: None
) -> grpc.GenericRpcHandler:
    """Return a gRPC handler that serves each call of `service` with the matching method of `implementation`.

    For example, the call `GetPluginInfo` first runs `before("GetPluginInfo", context, request)`, and is then answered
    by `implementation.get_plugin_info(request, context)`.
    """
    handlers = {
        method.name: grpc.unary_unary_rpc_method_handler(
            _with_codes(method.name, getattr(implementation, _python_name(method)), before),
            request_deserializer=GetMessageClass(method.input_type).FromString,
            response_serializer=_encode,
        )
        for method in service.methods
    }
    return grpc.method_handlers_generic_handler(service.full_name, handlers)


class Client:
    """Calls a service: `Client(channel, service).get_plugin_info(request, timeout=10)`."""

    def __init__(self, channel: grpc.Channel, service: ServiceDescriptor) -> None:
        self._methods = {
            _python_name(method): channel.unary_unary(
                f"/{service.full_name}/{method.name}",
                request_serializer=_encode,
                response_deserializer=GetMessageClass(method.output_type).FromString,
            )
            for method in service.methods
        }

    def __getattr__(self, name: str) -> Any:
        try:
            return self._methods[name]
        except KeyError:
            raise AttributeError(f"the service has no method {name}") from None


def _encode(message: Message) -> bytes:
    return message.SerializeToString()


def _python_name(method: MethodDescriptor) -> str:
    return re.sub(r"(?<!^)(?=[A-Z])", "_", method.name).lower()


def _with_codes(name: str, function: Method, before: Before) -> Method:
    """Wrap `function` so that its exceptions are logged, and are sent to the caller as gRPC status codes."""

    def call(request: Any, context: grpc.ServicerContext) -> Message:
        try:
            before(name, context, request)
            return function(request, context)
        except Exception as error:  # noqa: BLE001 - the error is sent to the caller as a gRPC status
            code = next((code for kind, code in _CODES.items() if isinstance(error, kind)), grpc.StatusCode.INTERNAL)
            if isinstance(error, QrmError | NotImplementedError):
                _log.warning("%s failed: %s", name, error)
            else:
                _log.exception("%s failed", name)
            context.abort(code, str(error) or type(error).__name__)

    return call
