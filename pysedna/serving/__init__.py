"""Code that all servers share: address parsing, and limits on connections, memory and time.

See docs/internals/servers.md.

Only `pysedna.serving.http` needs aiohttp.
"""
