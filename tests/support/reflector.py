"""A `ReflectorConfig` with other values for its private times."""

from typing import Any

from informers import ReflectorConfig


def tuned_config(**options: Any) -> ReflectorConfig:
    """Return a config with these options. A name with an underscore replaces a constant of the class."""
    times = {name: options.pop(name) for name in [*options] if name.startswith("_")}
    assert all(hasattr(ReflectorConfig, name) for name in times), times
    subclass: type[ReflectorConfig] = type("TunedConfig", (ReflectorConfig,), times)
    return subclass(**options)
