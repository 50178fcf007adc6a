"""The shim, which is the program that runs one container. It is started with `python -I -S .../shim`.

The shim only uses the standard library, so that it starts quickly.
"""
