"""The login in the URL of a proxy is a sequence of bytes."""

import base64

import pytest

from informers.errors import ConfigError
from informers.transport.proxy import Proxy


def test_escapes_that_are_not_utf8_are_sent_unchanged():
    header = Proxy.parse("http://m%FF:p%E4%C3%A4@proxy", "proxy-url").headers["Proxy-Authorization"]
    assert base64.b64decode(header.removeprefix("Basic ")) == b"m\xff:p\xe4\xc3\xa4"


def test_a_socks_login_that_cannot_be_sent_is_refused():
    with pytest.raises(ConfigError, match=r"proxy-url: .* must be UTF-8"):
        Proxy.parse("socks5://me:p%E4@proxy", "proxy-url")
