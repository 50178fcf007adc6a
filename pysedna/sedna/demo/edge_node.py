"""`EdgeNode`: a node of the demo that runs a simulated local controller, which connects to the leading manager."""

import contextlib
from collections.abc import Callable, Iterator, Mapping

from pysedna.sedna.demo.errors import StepFailed
from pysedna.sedna.edge import Key
from pysedna.sedna.testing.learning_jobs import LocalControllerCrashed
from pysedna.sedna.testing.local_controller import LocalController


class EdgeNode:
    """An edge node with a simulated local controller. Call `connect` first, to say which Node is simulated.

    :param timeout: the maximum number of seconds for each wait
    """

    def __init__(self, address: str, timeout: float) -> None:
        self._address, self._timeout = address, timeout
        self._running = contextlib.ExitStack()
        self._controller: LocalController | None = None

    def connect(self, node: str, samples: Mapping[str, int]) -> None:
        """Start the local controller of `node`. `samples` maps the URL of each dataset to its number of samples."""
        controller = LocalController(f"http://{self._address}", node, samples=samples)
        with self._as_failed_step(f"{node} to connect to the manager"):
            self._controller = self._running.enter_context(controller)

    def wait_for(self, what: str, condition: Callable[[Mapping[Key, object]], bool]) -> None:
        """Wait until `condition` is true for the objects that the node has received. Raises StepFailed on timeout."""
        controller = self._connected_controller()
        with self._as_failed_step(f"{controller.node} {what}"):
            controller.wait(lambda: condition(controller.state.objects), self._timeout)

    @contextlib.contextmanager
    def offline(self) -> Iterator[None]:
        """Keep the node disconnected from the manager during the `with` block."""
        controller = self._connected_controller()
        with self._as_failed_step(f"{controller.node} to lose its connection"), controller.offline():
            yield

    def report_round(self, job: Key, number: int) -> None:
        """Report that a worker has reached training round `number`. The report is sent once the node is connected."""
        info = {"currentRound": number}
        content = {"phase": "train", "status": "running", "output": {"models": None, "ownerInfo": info}}
        self._connected_controller().report(job, content)

    def stop(self) -> None:
        """Stop the local controller, if there is one, and make all current and future waits fail.

        It is safe to call this method more than once.
        """
        with contextlib.suppress(LocalControllerCrashed):  # a crash has already made a step of the demo fail
            self._running.close()

    def _connected_controller(self) -> LocalController:
        assert self._controller is not None, "call connect first"
        return self._controller

    @contextlib.contextmanager
    def _as_failed_step(self, what: str) -> Iterator[None]:
        try:
            yield
        except TimeoutError:
            raise StepFailed(f"waited {self._timeout:g} s for {what}") from None
        except LocalControllerCrashed as error:
            raise StepFailed(f"a message of the manager would crash a real local controller: {error}") from None
