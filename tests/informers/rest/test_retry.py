"""`retry_on_conflict` serves plain functions and coroutines, with our errors and with those of the official client."""

import asyncio
import json
from collections.abc import Callable

import pytest
from kubernetes.client import ApiException

from informers import AlreadyExistsError, ConflictError, retry_on_conflict


def official(status: int, reason: str) -> Exception:
    error = ApiException(status=status)
    error.body = json.dumps({"kind": "Status", "reason": reason})
    return error


def plain(write: Callable[[], str]) -> str:
    return retry_on_conflict(write, attempts=3, delay=0)


def coroutine(write: Callable[[], str], *, behind_a_lambda: bool = False) -> str:
    async def write_later() -> str:
        await asyncio.sleep(0)
        return write()

    function = (lambda: write_later()) if behind_a_lambda else write_later
    return asyncio.run(retry_on_conflict(function, attempts=3, delay=0))


@pytest.mark.parametrize("retry", [plain, coroutine, lambda write: coroutine(write, behind_a_lambda=True)])
@pytest.mark.parametrize(
    ("errors", "calls", "succeeds"),
    [
        ([ConflictError("modified"), official(409, "Conflict")], 3, True),
        ([ApiException(status=409)], 2, True),
        ([ConflictError("modified")] * 3, 3, False),
        ([AlreadyExistsError("exists")], 1, False),
        ([official(409, "AlreadyExists")], 1, False),
        ([official(500, "InternalError")], 1, False),
    ],
)
def test_only_a_conflict_is_retried_and_only_until_the_attempts_are_used_up(
    retry: Callable[[Callable[[], str]], str], errors: list[Exception], calls: int, succeeds: bool
) -> None:
    made = 0

    def write() -> str:
        nonlocal made
        made += 1
        if made <= len(errors):
            raise errors[made - 1]
        return "written"

    if succeeds:
        assert retry(write) == "written"
    else:
        with pytest.raises(type(errors[-1])):
            retry(write)
    assert made == calls
