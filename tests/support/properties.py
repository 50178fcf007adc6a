"""A plugin that gives Hypothesis our settings.

Each run tries the same examples, so a change is not blamed for what other examples would have found without it. With
``--hypothesis-seed``, as in `make test-properties`, the seed chooses the examples instead.
"""

import pytest
from hypothesis import HealthCheck, Phase, settings


@pytest.hookimpl(tryfirst=True)  # before Hypothesis looks for the profile that --hypothesis-profile names
def pytest_configure(config: pytest.Config) -> None:
    settings.register_profile(
        "pysedna",
        derandomize=config.getoption("hypothesis_seed") is None,
        database=None,
        print_blob=True,
        deadline=None,  # no time limit may depend on how busy the machine is
        suppress_health_check=[HealthCheck.too_slow],
    )
    settings.load_profile("pysedna")
    # A mutation test needs to know only whether a property fails.
    settings.register_profile("unshrunk", phases=[Phase.explicit, Phase.generate], report_multiple_bugs=False)
