"""Makes pictures in docs/images from the running programs. They show times and sizes, so no two runs are the same.

python -m tests.pictures status-page      # needs Chromium
python -m tests.pictures oom-priorities   # needs root
"""

import io
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

from rich.console import Console
from rich.text import Text

from informers import Client
from pysedna.sedna.api import crds
from pysedna.sedna.status.observe import EDGE
from pysedna.testing.cluster import LocalCluster
from pysedna.testing.control_plane.install import install_crds
from qrm import demo
from tests.sedna.jobs import make
from tests.support.waiting import eventually

IMAGES = Path(__file__).parents[1] / "docs" / "images"
NODES = ("cloud", "edge-0", "edge-1", "edge-2")
JOBS = {
    "weld-defects": "FederatedLearningJob",
    "helmets": "JointInferenceService",
    "forklifts": "ObjectTrackingService",
}
# Rich's own template draws a window, and loads a font from the internet.
TERMINAL = """\
<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}">
<style>
text {{ font: {char_height}px "DejaVu Sans Mono", Menlo, Consolas, monospace; }}
{styles}
</style>
<defs>{lines}</defs>
<rect width="100%" height="100%" rx="8" fill="#292929"/>
<g transform="translate(9 24)">{matrix}</g>
</svg>
"""


def objects() -> list[dict[str, Any]]:
    """Jobs that run, and one whose Model is missing."""
    specs = {name: (kind, make.spec_of(kind, workers=3)) for name, kind in JOBS.items()}
    stuck = make.spec_of("FederatedLearningJob")
    stuck["aggregationWorker"]["model"] = {"name": "bubble-net"}
    specs["paint-bubbles"] = ("FederatedLearningJob", stuck)
    jobs = [
        {"apiVersion": "sedna.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        for name, (kind, spec) in specs.items()
    ]
    return [make.model("model"), make.model("little"), *(make.dataset(f"data-{index}") for index in range(3)), *jobs]


def status_page() -> None:
    """A screenshot of the page of `pysedna manager` on the embedded cluster."""
    with LocalCluster(nodes=NODES) as cluster, Client.from_kubeconfig(cluster.kubeconfig) as client:
        install_crds(client, crds(), timeout=60)
        client.resource("v1", "Namespace").create({"metadata": {"name": "factory"}})
        nodes = client.resource("v1", "Node")
        eventually(lambda: len(nodes.list().items) == len(NODES))
        for name in NODES[1:]:
            nodes.patch(name, {"metadata": {"labels": {EDGE: ""}}})
        for obj in objects():
            metadata = {"name": obj["metadata"]["name"], "namespace": "factory"}
            client.resource(obj["apiVersion"], obj["kind"]).create({**obj, "metadata": metadata})

        def runs(name: str) -> bool:
            status = client.resource("sedna.io/v1alpha1", JOBS[name]).get(f"factory/{name}").get("status")
            return bool(status) and "reason" not in status

        options = ["--kubeconfig", str(cluster.kubeconfig), "--no-leader-elect", "--http", "127.0.0.1:0"]
        command = [sys.executable, "-m", "pysedna", "manager", *options]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as manager:
            try:
                url = next(found[1] for line in manager.stderr or () if (found := re.search(r"(\S+/)readyz", line)))
                eventually(lambda: all(map(runs, JOBS)))
                screenshot(url, IMAGES / "status-page.png")
            finally:
                manager.terminate()


def screenshot(url: str, path: Path) -> None:
    with tempfile.TemporaryDirectory() as profile:
        options = ["--headless", "--no-sandbox", "--hide-scrollbars", "--disable-lcd-text", "--log-level=3"]
        window = ["--window-size=900,800", "--force-device-scale-factor=1.25", "--virtual-time-budget=8000"]
        command = ["chromium", *options, *window, f"--user-data-dir={profile}", f"--screenshot={path}", url]
        subprocess.run(command, check=True, timeout=120)


def oom_priorities() -> None:
    """The last frames of the first two parts of `pysedna qrm --demo`."""
    output = io.StringIO()
    if demo.run(Console(file=output, force_terminal=True, color_system="standard", width=76)) != 0:
        sys.exit(output.getvalue())
    # Each frame erases the one before it, and a part ends by showing the cursor again.
    *parts, _ = output.getvalue().split("\x1b[?25h")
    screen = Console(file=io.StringIO(), record=True, width=76)
    for part in parts:
        screen.print(Text.from_ansi(part.rpartition("\x1b[2K")[2].rstrip("\n")))
    svg = screen.export_svg(code_format=TERMINAL, unique_id="oom")
    (IMAGES / "oom-priorities.svg").write_text(svg, encoding="utf-8")


if __name__ == "__main__":
    pictures = {"status-page": status_page, "oom-priorities": oom_priorities}
    if len(sys.argv) != 2 or sys.argv[1] not in pictures:
        sys.exit(__doc__)
    pictures[sys.argv[1]]()
