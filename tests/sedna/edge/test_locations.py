"""The locations that a local controller can open."""

import pytest

from pysedna.sedna.edge.locations import check_location


@pytest.mark.parametrize("url", ["/data/a b.txt", "/data/a%20b", "s3://store/a", "/" + "x" * 255])
def test_paths_and_s3_urls_with_keys_can_be_opened(url: str) -> None:
    assert check_location(url, "keys") is None


@pytest.mark.parametrize(
    ("url", "message"),
    [
        ("https://store/a", "only paths of its node and s3 URLs"),
        ("s3:a", "only paths of its node and s3 URLs"),
        ("S3://store/a", "needs spec.credentialName"),
        ("/output/100%", "two hex digits"),
        ("/output\n", "no control characters"),
        pytest.param("/" + "é" * 128, "255 between two slashes", id="long name"),
        pytest.param("/a" * 513, "at most 1024 bytes", id="long path"),
    ],
)
def test_other_locations_are_rejected_with_the_reason(url: str, message: str) -> None:
    assert message in (check_location(url, None) or "")
