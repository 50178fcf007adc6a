"""Builders shared by the tests of the cache side of the package."""

from collections.abc import Callable, Iterator

import pytest

from informers import BackoffConfig, SharedInformer
from tests.informers.events import Recorder, pod
from tests.informers.recording_list_watch import RecordingListWatch
from tests.support.reflector import tuned_config
from tests.support.threads import SettlingClock, Threads


@pytest.fixture
def recorder() -> Recorder:
    return Recorder()


@pytest.fixture
def clock(own_threads: Threads) -> SettlingClock:
    return SettlingClock(own_threads)


@pytest.fixture
def no_stray_threads(living_threads: Callable[[], list[str]]) -> Iterator[None]:
    """Fails a test that leaves threads behind."""
    yield
    assert living_threads() == []


FAST = tuned_config(backoff=BackoffConfig(base=0.001, cap=0.01), _short_watch=0, _not_found_cap=0.01)


@pytest.fixture
def informers():
    """informers(source, **options) makes an informer that is stopped at the end."""
    made: list[SharedInformer] = []

    def make(source, reflector_config=FAST, **options):
        informer = SharedInformer(source, reflector_config=reflector_config, **options)
        made.append(informer)
        return informer

    yield make
    for informer in made:
        assert informer.stop(10), informer.status().unfinished


@pytest.fixture
def source():
    return RecordingListWatch([pod("a"), pod("b")])
