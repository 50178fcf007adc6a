"""`Gate`: authenticates clients when they connect and again while they are connected, subject to rate limits.

Checking a service account token takes a request to the API server, and any client can trigger such a check. So the
number of failed checks is rate-limited, both per client address and in total. While a limit is exceeded, clients are
turned away without a check. The exception is a client whose token has passed a check before. So a legitimate node can
reconnect during a flood of wrong tokens, even if the flood comes from the node's own address.
"""

import asyncio
import hashlib
import time

from cachetools import LRUCache

from pysedna.sedna.edge.errors import RateLimited, Rejected
from pysedna.sedna.edge.identity import REVIEW_CACHE, Credentials, Identity, ServiceAccountTokens
from pysedna.sedna.edge.rates import Rate

# The maximum number of concurrent authentication checks, each of which uses a thread. The limit applies separately to
# new clients and to connected clients.
CHECKS = 4


class Gate:
    """Authenticates clients. The methods must be called on the server's event loop.

    `admit` and `recheck` return the `time.monotonic()` at which the client's credentials were known to be valid. They
    raise Rejected if the credentials are rejected. If the check cannot be completed, they raise CannotCheck or an error
    of the Kubernetes client.
    """

    def __init__(self, identity: Identity) -> None:
        self._identity = identity
        self._reviews = isinstance(identity, ServiceAccountTokens)
        self.lag = REVIEW_CACHE if self._reviews else 0.0
        """Seconds for which revoked credentials may still be accepted, because the API server caches token reviews."""
        self._arrivals, self._rechecks = asyncio.Semaphore(CHECKS), asyncio.Semaphore(CHECKS)
        self._connects, self._failures_by_address, self._failures = Rate(1.0, 20), Rate(2.0, 20), Rate(10.0, 50)
        self._passed: LRUCache[str, bytes] = LRUCache(10_000)  # the hash of the last accepted token of each node

    async def admit(self, credentials: Credentials, address: str | None) -> float:
        """Authenticate a client that is connecting. Raises RateLimited if the client exceeds a rate limit."""
        node, token = credentials.node, _hash(credentials)
        async with self._arrivals:
            now, is_known = time.monotonic(), self._passed.get(node) == token
            if self._connects.delay(node, now):
                raise RateLimited(f"{node} connects too often")
            if is_known:
                self._connects.spend(node, now)
            elif self._failures_by_address.delay(address, now) or self._failures.delay(None, now):
                raise RateLimited("too many tokens were rejected")
            try:
                checked = await self._check(credentials)
            # Count every check that does not succeed as a failure, including a check that is cancelled because the
            # client hangs up. A cancelled check has cost the API server a TokenReview request too.
            except BaseException:
                if self._reviews and not is_known:
                    self._failures_by_address.spend(address, now)
                    self._failures.spend(None, now)
                raise
            if not is_known:
                self._connects.spend(node, now)
                self._passed[node] = token
            return checked

    async def recheck(self, credentials: Credentials) -> float:
        """Authenticate a connected client again.

        Connected clients and connecting clients have separate limits on concurrent checks. So a flood of connection
        attempts cannot delay this check.
        """
        async with self._rechecks:
            return await self._check(credentials)

    async def _check(self, credentials: Credentials) -> float:
        started = time.monotonic()
        try:
            await asyncio.to_thread(self._identity.check, credentials)
        except Rejected:
            if self._passed.get(credentials.node) == _hash(credentials):
                # The token was accepted earlier, but has been revoked, so forget it. Each connection attempt with a
                # remembered token counts against the node's rate limit, even if the attempt fails. Someone with the
                # revoked token could exhaust that limit and so lock out the real node.
                del self._passed[credentials.node]
            raise
        return started - self.lag


def _hash(credentials: Credentials) -> bytes:
    return hashlib.sha256(credentials.token.encode()).digest()
