"""Creates the botocore client for a store: its host and region, the proxy, and the certificate authorities.

A bucket at Amazon answers only at the hosts of its own region. botocore follows a redirect to that region only if it
may choose the host itself. So a public host of Amazon is translated into the settings with which botocore chooses that
host. Any other endpoint is used as it is.
"""

import re
import ssl
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit
from urllib.request import getproxies

import botocore.session
from botocore import UNSIGNED
from botocore.config import Config

from pysedna.sedna.downloader.outcome import DownloadError, Failure
from pysedna.sedna.downloader.tls import private_authority
from pysedna.sedna.downloader.transfer import CONNECT_SECONDS, SILENCE_SECONDS

_PUBLIC_AMAZON = re.compile(
    r"s3(?P<fips>-fips)?(?P<dualstack>\.dualstack)?([.-](?P<region>[a-z]{2}(-[a-z]+)+-\d+)|-external-1)?"
    r"\.amazonaws\.com(\.cn)?"
)
# The stores of Amazon, Alibaba, Huawei and Tencent need the name of the bucket in the host name. Amazon's domain also
# has the load balancers and machines of its customers, which may run any store.
_BUCKET_IN_HOST = re.compile(
    r"(^|\.)s3(?!.*\.elb\.)([.-].+)?\.amazonaws\.com(\.cn)?$"
    r"|\.(aliyuncs\.com|myhuaweicloud\.(com|eu)|myhwclouds\.com|myqcloud\.com|tencentcos\.cn)$"
)


def new_client(endpoint: str | None, keys: Sequence[str], state: Path) -> Any:
    """Return a client that reads the proxy variables, and that finds the region of a bucket by itself.

    :param endpoint: the URL of the store, or None for Amazon.
    :param keys: the access key and the secret key. If one of them is empty, access is anonymous.
    :param state: a directory for temporary files.
    """
    try:
        url = urlsplit(endpoint or "https://s3.amazonaws.com")
        host, has_default_port = url.hostname or "", url.port in (None, 80 if url.scheme == "http" else 443)
        amazon = _PUBLIC_AMAZON.fullmatch(host) if has_default_port else None
        named = amazon.groupdict() if amazon else {}
        config = Config(
            signature_version="s3v4" if all(keys) else UNSIGNED,
            s3={
                "addressing_style": "virtual" if _BUCKET_IN_HOST.search(host) else "path",
                "us_east_1_regional_endpoint": "regional" if named.get("region") else "legacy",
            },
            use_fips_endpoint=bool(named.get("fips")),
            use_dualstack_endpoint=bool(named.get("dualstack")),
            connect_timeout=CONNECT_SECONDS,
            read_timeout=SILENCE_SECONDS,
            proxies={} if _is_in_exempt_network(host) else None,
            retries={"total_max_attempts": 1},
        )
        return botocore.session.Session().create_client(
            "s3",
            region_name=named.get("region") or "us-east-1",
            endpoint_url=None if amazon else endpoint,
            use_ssl=url.scheme != "http",
            verify=_authorities(state),
            config=config,
            **({"aws_access_key_id": keys[0], "aws_secret_access_key": keys[1]} if all(keys) else {}),
        )
    except ValueError:  # do not report the exception's message, which may quote a password
        raise DownloadError(Failure.INCOMPLETE, "S3_ENDPOINT_URL or a proxy variable is not a valid URL") from None


def _is_in_exempt_network(host: str) -> bool:
    """Return whether `NO_PROXY` has a network such as 10.0.0.0/8 with the store's address, which botocore ignores."""
    for entry in getproxies().get("no", "").split(","):
        with suppress(ValueError):
            if ip_address(host) in ip_network(entry.strip(), strict=False):
                return True
    return False


def _authorities(state: Path) -> str | None:
    """Return a file with the private certificate authority, and with the authorities of the system.

    botocore would use its own list of authorities, and accepts no directory.
    """
    paths = ssl.get_default_verify_paths()
    files = [Path(file) for file in (private_authority(), paths.cafile) if file]
    files += Path(paths.capath).glob("*.[0-9]") if paths.capath else ()
    content, bundle = b"\n".join(file.read_bytes() for file in files if file.is_file()), state / "authorities.pem"
    bundle.write_bytes(content)
    return str(bundle) if content else None
