"""What all servers share: addresses, and limits on connections, bytes and time. See docs/internals/servers.md.

Only `pysedna.serving.http` needs aiohttp.
"""
