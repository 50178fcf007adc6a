"""Calls that block, each on its own thread or task."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from typing import Any

LONG = 20.0


class Background:
    """Runs functions on threads; joins them and hands back what they gave or raised."""

    def __init__(self) -> None:
        self.threads: list[threading.Thread] = []

    def start(self, fn: Callable[[], object]) -> Callable[[], object]:
        outcome: list[tuple[bool, object]] = []

        def run() -> None:
            try:
                outcome.append((True, fn()))
            except Exception as error:  # noqa: BLE001  # handed to the test
                outcome.append((False, error))

        thread = threading.Thread(target=run, name="test-background", daemon=True)
        thread.start()
        self.threads.append(thread)

        def result() -> object:
            thread.join(LONG)
            assert not thread.is_alive(), "the background call did not return"
            good, value = outcome[0]
            if not good:
                raise value  # type: ignore[misc]
            return value

        return result


async def settle() -> None:
    """Let every task run that can."""
    for _ in range(10):
        await asyncio.sleep(0)


def start(coroutine: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
    return asyncio.create_task(coroutine)
