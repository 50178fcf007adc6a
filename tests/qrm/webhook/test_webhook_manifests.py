"""The objects that `pysedna webhook --print-config` prints."""

import base64
from collections.abc import Callable
from pathlib import Path

from qrm.webhook import manifests


def test_the_configuration_has_the_certificates_but_never_the_key(issue: Callable[[str], tuple[Path, Path]]) -> None:
    certificate, key = (file.read_bytes() for file in issue("one"))
    chain = certificate + issue("authority")[0].read_bytes()
    secret, configuration = manifests(key + chain, key, namespace="any", failure_policy="Ignore")
    assert base64.b64decode(secret["data"]["tls.crt"]) == key + chain
    assert base64.b64decode(configuration["webhooks"][0]["clientConfig"]["caBundle"]) == chain
