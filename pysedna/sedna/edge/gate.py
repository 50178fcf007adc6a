"""`Gate`: checks the identity of clients, when they connect and while they are connected, within rate limits.

A check of a service account token is a request to the API server, which any client can cause. Only failed checks count
against the limits for strangers, and a token that has passed before is exempt from them. So a flood of wrong tokens
does not keep a known node from reconnecting, even from the same address.
"""

from __future__ import annotations

import asyncio
import hashlib
import time

from cachetools import LRUCache

from pysedna.sedna.edge.errors import RateLimited, Refused
from pysedna.sedna.edge.identity import REVIEW_CACHE, Credentials, Identity, ServiceAccountTokens
from pysedna.sedna.edge.rates import Rate

CHECKS = 4  # new clients that are checked at the same time, and as many connected ones; each takes a thread


class Gate:
    """For the server's event loop. The checks return a time of `time.monotonic()` at which the client was valid.

    They raise Refused, and CannotCheck or the errors of the client if the answer is unknown.
    """

    def __init__(self, identity: Identity) -> None:
        self._identity = identity
        self._reviews = isinstance(identity, ServiceAccountTokens)
        self.lag = REVIEW_CACHE if self._reviews else 0.0
        """Seconds for which a client may still pass after it was revoked."""
        self._arrivals, self._rechecks = asyncio.Semaphore(CHECKS), asyncio.Semaphore(CHECKS)
        self._connects, self._failures_by_address, self._failures = Rate(1.0, 20), Rate(2.0, 20), Rate(10.0, 50)
        self._passed: LRUCache[str, bytes] = LRUCache(10_000)  # by node: the hash of its last valid token

    async def admit(self, credentials: Credentials, address: str | None) -> float:
        """Check a client that wants to connect. Raises RateLimited too."""
        node, token = credentials.node, _hash(credentials)
        async with self._arrivals:
            now, is_known = time.monotonic(), self._passed.get(node) == token
            if self._connects.delay(node, now):
                raise RateLimited(f"{node} connects too often")
            if is_known:
                self._connects.spend(node, now)
            elif self._failures_by_address.delay(address, now) or self._failures.delay(None, now):
                raise RateLimited("too many tokens were refused")
            try:
                checked = await self._check(credentials)
            except BaseException:  # also if the client has gone: the request was made
                if self._reviews and not is_known:
                    self._failures_by_address.spend(address, now)
                    self._failures.spend(None, now)
                raise
            if not is_known:
                self._connects.spend(node, now)
                self._passed[node] = token
            return checked

    async def recheck(self, credentials: Credentials) -> float:
        """Check a connected client. New clients cannot delay this."""
        async with self._rechecks:
            return await self._check(credentials)

    async def _check(self, credentials: Credentials) -> float:
        started = time.monotonic()
        try:
            await asyncio.to_thread(self._identity.check, credentials)
        except Refused:
            if self._passed.get(credentials.node) == _hash(credentials):
                del self._passed[credentials.node]  # its holder must not use up the connects of the node
            raise
        return started - self.lag


def _hash(credentials: Credentials) -> bytes:
    return hashlib.sha256(credentials.token.encode()).digest()
