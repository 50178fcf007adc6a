"""Runs Prometheus, and does the work of the Prometheus Operator for one PodMonitor and one PrometheusRule."""

import json
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode

from informers import Json, Object, yaml
from pysedna.testing import LocalCluster
from tests.platform.programs import open_crd, serving
from tests.support.http import http_get

POD_MONITOR, RULE = ("monitoring.coreos.com/v1", "PodMonitor"), ("monitoring.coreos.com/v1", "PrometheusRule")
CRDS = [open_crd(*POD_MONITOR), open_crd(*RULE)]
_ADDRESS = "127.0.0.1:9090"


class Prometheus:
    def query(self, expression: str) -> list[Json]:
        """Return the labels of each series that the expression gives now."""
        code, text = http_get(f"http://{_ADDRESS}/api/v1/query?{urlencode({'query': expression})}")
        if code != 200:
            raise OSError(f"Prometheus answered {code}: {text}")
        return [series["metric"] for series in json.loads(text)["data"]["result"]]


@contextmanager
def run_prometheus(cluster: LocalCluster, folder: Path, key: str) -> Iterator[Prometheus]:
    """Run Prometheus with the installed PodMonitor and PrometheusRule that have this key."""
    monitor, rule = (cluster.client.resource(kind).get(key) for kind in (POD_MONITOR, RULE))
    configuration = {
        "global": {"scrape_interval": "5s", "evaluation_interval": "5s"},
        "rule_files": ["rules.yaml"],
        "scrape_configs": [_scrape_config(monitor, cluster.kubeconfig)],
    }
    folder.mkdir()
    (folder / "rules.yaml").write_text(yaml.dump(rule["spec"]))
    (folder / "prometheus.yaml").write_text(yaml.dump(configuration))
    options = ["--config.file=prometheus.yaml", "--storage.tsdb.path=data", f"--web.listen-address={_ADDRESS}"]
    with serving(folder / "prometheus.log", "prometheus", *options):
        yield Prometheus()


def _scrape_config(monitor: Object, kubeconfig: str) -> Json:
    """Translate a PodMonitor. A field that is not translated fails the test, so that it is not silently ignored."""
    spec = monitor["spec"]
    [endpoint] = spec["podMetricsEndpoints"]
    assert {*spec, *spec["selector"], *endpoint} == {"selector", "matchLabels", "podMetricsEndpoints", "port"}
    labels = spec["selector"]["matchLabels"]
    required = {"pod_label_" + re.sub(r"\W", "_", key): value for key, value in labels.items()}
    required["pod_container_port_name"] = endpoint["port"]
    copied = {"namespace": "namespace", "pod": "pod_name", "container": "pod_container_name"}
    discovery = {"role": "pod", "kubeconfig_file": kubeconfig, "namespaces": {"names": [monitor.namespace]}}
    return {
        "job_name": f"{monitor.namespace}/{monitor.name}",
        "kubernetes_sd_configs": [discovery],
        "relabel_configs": [
            *({"action": "keep", **_source(name), "regex": value} for name, value in required.items()),
            *({"target_label": label, **_source(name)} for label, name in copied.items()),
        ],
    }


def _source(name: str) -> Json:
    return {"source_labels": [f"__meta_kubernetes_{name}"]}
