"""`Watches`: passes every version of some objects to a function. Unlike an informer, it never skips a version."""

import threading
from collections.abc import Callable, Iterable

from informers import Client, Object
from tests.controller.histories.world import Kind


class Watches:
    """Watches each kind on its own thread, in all namespaces, until `close`.

    :param record: gets the type and the object of each event
    """

    def __init__(
        self, client: Client, kinds: Iterable[Kind], selector: str, record: Callable[[str, Object], None]
    ) -> None:
        self._record = record
        self._streams = [
            client.resource(kind).watch(label_selector=selector, resource_version="0", allow_bookmarks=False)
            for kind in kinds
        ]
        self._threads = [threading.Thread(target=self._read, args=(each,), name="witness") for each in self._streams]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        for stream, thread in zip(self._streams, self._threads, strict=True):
            stream.close()
            thread.join()

    def _read(self, stream: Iterable) -> None:
        for event in stream:
            self._record(event.type, event.object)
