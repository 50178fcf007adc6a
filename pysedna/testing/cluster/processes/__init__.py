"""Process nodes, which run the containers of their pods as processes on this machine.

See docs/howto/localcluster.md. The modules of this package share these terms:

- The *shim* is a small program that starts and supervises one container. Its code is in the `shim` package.
- A *launch* is a dict that tells the shim how to start a container, including the command, environment and mounts.
- A *run* is one execution of a container. Each restart begins a new run.
"""
