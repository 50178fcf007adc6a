"""The hosts to which the requests for a bucket go. The requests are answered before they reach the network."""

import socket
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from botocore.awsrequest import AWSResponse

from pysedna.sedna.downloader.s3_client import new_client

pytestmark = pytest.mark.usefixtures("site")


@pytest.fixture(autouse=True)
def no_network(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", lambda *arguments, **options: pytest.fail("a request was sent"))


def requested(endpoint: str | None, state: Path, bucket: str = "models", moved_to: str = "") -> list[str]:
    """Return the URLs that are requested for the object `m`. The first answer names the region `moved_to`, if any."""
    client, urls = new_client(endpoint, ["key", "secret"], state), []

    def answer(request: Any, **_: object) -> AWSResponse:
        urls.append(request.url)
        status, headers = (301, {"x-amz-bucket-region": moved_to}) if moved_to and len(urls) == 1 else (200, {})
        return AWSResponse(request.url, status, headers, SimpleNamespace(stream=lambda: [b""]))

    client.meta.events.register("before-send", answer)
    client.get_object(Bucket=bucket, Key="m")
    return urls


@pytest.mark.parametrize(
    "endpoint",
    [
        "https://s3.amazonaws.com",
        "http://s3.amazonaws.com",
        "https://s3.us-east-1.amazonaws.com",
        "https://s3.eu-west-1.amazonaws.com",
        "https://s3.dualstack.eu-west-1.amazonaws.com",
        "https://s3-fips.us-gov-west-1.amazonaws.com",
        "https://s3.cn-north-1.amazonaws.com.cn",
        "https://s3-accelerate.amazonaws.com",
        "https://bucket.vpce-1a2b-3c4d.s3.us-east-1.vpce.amazonaws.com",
        "https://oss-cn-hangzhou.aliyuncs.com",
        "https://obs.cn-north-4.myhuaweicloud.com",
        "https://obs.eu-west-101.myhuaweicloud.eu",
        "https://cos.ap-guangzhou.myqcloud.com",
        "https://cos-internal.ap-guangzhou.tencentcos.cn",
    ],
)
def test_a_public_cloud_gets_the_bucket_in_front_of_the_given_host(endpoint: str, tmp_path: Path) -> None:
    assert requested(endpoint, tmp_path) == [endpoint.replace("://", "://models.") + "/m"]


@pytest.mark.parametrize(
    "endpoint",
    [
        "http://minio.storage:9000",
        "http://10.0.0.1",
        "https://s3.amazonaws.com.example.org",
        "https://notmyqcloud.com",
        "http://minio-123.eu-west-1.elb.amazonaws.com",
        "http://s3-gateway-123.elb.eu-west-1.amazonaws.com",
    ],
)
def test_any_other_store_gets_the_bucket_in_the_path(endpoint: str, tmp_path: Path) -> None:
    assert requested(endpoint, tmp_path) == [f"{endpoint}/models/m"]


@pytest.mark.parametrize(
    "endpoint",
    [
        None,
        "https://s3.amazonaws.com",
        "https://S3.amazonaws.com:443/",
        "https://s3.us-west-2.amazonaws.com",
        "https://s3-us-west-2.amazonaws.com",
    ],
)
def test_a_redirect_of_amazon_leads_to_the_region_of_the_bucket(endpoint: str | None, tmp_path: Path) -> None:
    assert requested(endpoint, tmp_path, moved_to="eu-west-1")[1:] == ["https://models.s3.eu-west-1.amazonaws.com/m"]


def test_a_bucket_with_a_dot_stays_out_of_the_host_because_no_certificate_would_match(tmp_path: Path) -> None:
    urls = requested("https://s3.amazonaws.com", tmp_path, "my.models", moved_to="eu-west-1")
    assert urls[1:] == ["https://s3.eu-west-1.amazonaws.com/my.models/m"]
