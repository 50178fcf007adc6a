"""The REST client: resources, discovery, decoding, watch streams.

The other packages of this project may import the names below. Users of the library import from `informers` instead.
"""

from informers.rest.client import ClientOptions, request_hook, wrap_new_clients
from informers.rest.decoder import Malformed, ObjectDecoder
from informers.rest.repair import MAX_DEPTH, cut_below, is_deeper_than, repair_text
from informers.rest.request import Backend, Command, Request, check_key, yaml_safe

__all__ = [
    "MAX_DEPTH",
    "Backend",
    "ClientOptions",
    "Command",
    "Malformed",
    "ObjectDecoder",
    "Request",
    "check_key",
    "cut_below",
    "is_deeper_than",
    "repair_text",
    "request_hook",
    "wrap_new_clients",
    "yaml_safe",
]
