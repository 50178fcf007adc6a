"""`ReflectorConfig.max_list_bytes`."""

import pytest

from informers import ReflectorConfig, SyncError
from pysedna.testing import FakeClient
from tests.support.waiting import TIMEOUT


def config_maps(count):
    objects = [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": f"a{number}"}} for number in range(count)]
    return FakeClient(*objects).resource("v1", "ConfigMap").list_watch()


@pytest.mark.parametrize("options", [{"page_size": 2}, {"page_size": 0}, {"watch_list": True}], ids=str)
def test_a_list_fails_as_soon_as_all_its_parts_together_exceed_the_limit(informers, options):
    small, large = (informers(config_maps(count), ReflectorConfig(max_list_bytes=5000, **options)) for count in (4, 20))
    small.start()
    large.start()
    small.wait_for_sync(TIMEOUT)
    with pytest.raises(SyncError, match="the list exceeds the limit of 5,000 bytes"):
        large.wait_for_sync(TIMEOUT, fail_fast=True)
    assert not large.status().sources[0].listed
