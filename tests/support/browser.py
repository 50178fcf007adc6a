"""Headless Chromium for tests of pages: the fixture `browser`. Tests that use it are skipped if it is not installed."""

import json
import os
import shutil
import subprocess
from base64 import b64decode
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

KEYS = {"Enter": 13, "Escape": 27, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40}


class Browser:
    """A tab of Chromium, controlled with the DevTools protocol over pipes: messages are JSON and end with a zero byte.

    Every call returns after the page has processed it, so nothing has to wait for a time.
    """

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self.process = process
        self.problems: list[Any] = []
        self._calls = 0
        self._received = b""
        self._session: dict[str, str] = {}
        tab = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._session = {"sessionId": self.call("Target.attachToTarget", targetId=tab, flatten=True)["sessionId"]}
        for domain in ("Page", "Runtime", "Log"):
            self.call(f"{domain}.enable")

    def call(self, method: str, **parameters: Any) -> dict[str, Any]:
        self._calls += 1
        message = {"id": self._calls, "method": method, "params": parameters, **self._session}
        assert self.process.stdin is not None
        self.process.stdin.write(json.dumps(message).encode() + b"\0")
        self.process.stdin.flush()
        answer = self._until("id", self._calls)
        assert "error" not in answer, answer
        result: dict[str, Any] = answer["result"]
        return result

    def _until(self, key: str, value: object) -> dict[str, Any]:
        """Read messages until one has this value."""
        while True:
            while b"\0" not in self._received:
                assert self.process.stdout is not None
                chunk = self.process.stdout.read1(1 << 20)  # type: ignore[attr-defined]
                assert chunk, "Chromium has exited"
                self._received += chunk
            text, _, self._received = self._received.partition(b"\0")
            message: dict[str, Any] = json.loads(text)
            if message.get("method") in ("Runtime.exceptionThrown", "Runtime.consoleAPICalled", "Log.entryAdded"):
                self.problems.append(message["params"])
            if message.get(key) == value:
                return message

    def run(self, script: str) -> Any:
        """Return the value of an expression, after it has been awaited."""
        result = self.call("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in result, result
        return result["result"].get("value")

    def open(self, url: str, *, width: int = 1280, height: int = 900) -> None:
        mobile = width < 500
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=mobile)
        self.call("Page.navigate", url=url)
        self._until("method", "Page.loadEventFired")

    def place(self, element: str) -> list[float]:
        """Scroll to an element, given as an expression, and return where it is: left, top, width and height."""
        place: list[float] = self.run(
            f"(() => {{ const element = {element}; element.scrollIntoView({{block: 'center'}});"
            "const {x, y, width, height} = element.getBoundingClientRect(); return [x, y, width, height]; })()"
        )
        return place

    def click(self, text: str) -> None:
        """Click on the button with this text."""
        x, y, width, height = self.place(
            f"[...document.querySelectorAll('button')].find(b => b.textContent === '{text}')"
        )
        self.drag((x + width / 2, y + height / 2))

    def drag(self, *points: tuple[float, float]) -> None:
        kinds = ["mousePressed", *["mouseMoved"] * (len(points) - 1), "mouseReleased"]
        for kind, (x, y) in zip(kinds, [*points, points[-1]], strict=True):
            self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", buttons=1, clickCount=1)

    def press(self, key: str) -> None:
        code = KEYS[key]
        text = {"text": "\r"} if key == "Enter" else {}
        for kind in ("keyDown", "keyUp"):
            self.call("Input.dispatchKeyEvent", type=kind, key=key, code=key, windowsVirtualKeyCode=code, **text)

    def picture(self) -> bytes:
        """A screenshot of the window, as PNG."""
        return b64decode(self.call("Page.captureScreenshot")["data"])


@pytest.fixture(scope="module")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    program = shutil.which("chromium")
    if program is None:
        stop = pytest.fail if os.environ.get("REQUIRE_CHROMIUM") else pytest.skip
        stop("chromium is not on the PATH (Debian: apt install chromium)")
    options = [
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        "--log-level=3",
        "--disable-dev-shm-usage",
        "--remote-debugging-pipe",
    ]
    options.append(f"--user-data-dir={tmp_path_factory.mktemp('chromium')}")
    # Chromium reads from descriptor 3 and writes to descriptor 4.
    command = ["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null', "sh", program, *options]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        browser = Browser(process)
        yield browser
        browser.call("Browser.close")


@pytest.fixture
def browser(chromium: Browser, tmp_path: Path) -> Iterator[Browser]:
    """The browser. The test fails if the page causes an error or tries to load something.

    A screenshot shows what the test saw last.
    """
    chromium.problems.clear()
    yield chromium
    (tmp_path / "page.png").write_bytes(chromium.picture())
    assert chromium.problems == []
