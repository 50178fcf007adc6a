"""The simulated local controller as a program: it takes the reports of workers, and works on the files of its node."""

import json
import os
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.testing.local_controller import LocalController
from pysedna.sedna.testing.local_controller_state import LocalControllerState


def on_node(url: str) -> Path:
    return Path("/rootfs" + url.removeprefix("/rootfs"))


class WithFiles(LocalControllerState):
    """Counts the lines of Datasets, hands all of them to each stage, and copies the model that is deployed."""

    def poll(self) -> list[Report]:
        for url in (found["spec"]["url"] for key, found in self.objects.items() if key.kind == "dataset"):
            self.samples[url] = len(on_node(url).read_bytes().splitlines()) if on_node(url).exists() else 0
        reports = super().poll()
        for report in reports:
            if report.content.get("status") == "Ready":
                self._prepare(report)
        return reports

    def _prepare(self, report: Report) -> None:
        given = report.content["input"]
        if report.content["phase"].lower() == "deploy":
            source, target = (on_node(model["url"]) for model in given["models"])
        else:
            dataset = Key("dataset", report.key.namespace, self.objects[report.key]["spec"]["dataset"]["name"])
            source, target = on_node(self.objects[dataset]["spec"]["url"]), on_node(given["dataURL"])
        if "outputDir" in given:
            on_node(given["outputDir"]).mkdir(parents=True, exist_ok=True)
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_bytes(source.read_bytes())


def main() -> None:
    controller = LocalController(f"ws://{os.environ['GM_ADDRESS']}", os.environ["NODENAME"], retry=5.0)
    controller.state = WithFiles()

    class Workers(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            sent = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            output = {"models": sent.get("results"), "ownerInfo": sent.get("ownerInfo")}
            job = Key(sent["ownerKind"], sent["namespace"], sent["ownerName"])
            controller.report(job, {"phase": sent["kind"], "status": sent["status"], "output": output})
            self.send_response(200)
            self.end_headers()

    with controller, HTTPServer(("", 9100), Workers) as server:
        server.serve_forever()


if __name__ == "__main__":
    main()
