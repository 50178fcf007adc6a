"""A plugin that makes sure that `make test-properties` finds every property test.

That command selects the tests that are marked `hypothesis`, and gives them a new seed. Hypothesis sets the marker on
functions with `@given` and on the `TestCase` of a state machine, but it cannot see a search that a test starts in its
body. So this plugin watches for the start of each search, and fails the test if the marker is missing.

A search with `derandomize=True` or with a seed of its own ignores that seed, and therefore needs no marker.
"""

from collections.abc import Callable, Generator
from random import Random
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, core, settings
from hypothesis.internal.conjecture import providers

MARKER_IS_MISSING = (
    "This test lets Hypothesis draw examples, but `make test-properties` would not select it: add "
    "@pytest.mark.hypothesis. If the test searches for a fault that it has planted, pass settings(derandomize=True)."
)

# The examples depend only on --hypothesis-seed, and no time limit depends on how busy the machine is.
settings.register_profile(
    "seeded", derandomize=False, database=None, deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.load_profile("seeded")
# A mutation test needs to know only whether a property fails.
settings.register_profile("unshrunk", phases=[Phase.explicit, Phase.generate], report_multiple_bugs=False)


def pytest_sessionstart() -> None:
    """Keep Hypothesis from drawing the constants of our modules: they depend on what earlier tests have imported."""
    vars(providers)["is_local_module_file"] = lambda path: False


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None, None, None]:
    """Fail a test without the marker as soon as it asks for a generator that is based on the seed of the run."""
    get_random = core.get_random_for_wrapped_test

    def get_random_if_marked(test: Callable[..., Any], search: Any) -> Random:
        has_seed = search._hypothesis_internal_use_seed is not None
        is_fixed = has_seed or search._hypothesis_internal_use_settings.derandomize
        if item.get_closest_marker("hypothesis") is None and not is_fixed:
            pytest.fail(MARKER_IS_MISSING, pytrace=False)
        return get_random(test, search)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(core, "get_random_for_wrapped_test", get_random_if_marked)
        return (yield)
