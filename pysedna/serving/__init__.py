"""Code that all servers share: address parsing, certificates, and limits on connections, memory and time.

See docs/concepts/threat-model.md.

Only `pysedna.serving.http` needs aiohttp, and only `pysedna.serving.certificates` needs cryptography.
"""
