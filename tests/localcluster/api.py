"""Plain HTTP requests to an embedded API server."""

import urllib3

from pysedna.localcluster.http.server import ApiServer
from tests.support.api import Api


class LocalApi(Api):
    """An `Api` that also gives access to the server itself."""

    def __init__(self, server: ApiServer) -> None:
        super().__init__(server.address, urllib3.PoolManager(maxsize=32))
        self.server = server
