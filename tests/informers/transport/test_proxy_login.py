"""The login in the URL of a proxy is a sequence of bytes."""

import base64

from informers.transport.proxy import Proxy


def test_escapes_that_are_not_utf8_are_sent_unchanged():
    header = Proxy.parse("http://m%FF:p%E4%C3%A4@proxy", "proxy-url").headers["Proxy-Authorization"]
    assert base64.b64decode(header.removeprefix("Basic ")) == b"m\xff:p\xe4\xc3\xa4"
