"""The program that runs one container: `python -I -S .../shim`. It only uses the standard library, to start quickly."""
