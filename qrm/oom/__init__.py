"""The rules and the backends that make the kernel follow the OOM priorities of pods."""
