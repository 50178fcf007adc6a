"""The program and the commands of docs/howto/opt-in.md, with the generated roles on a real control plane."""

import re
import subprocess
import sys
from pathlib import Path

import pytest

from pysedna.testing import ControlPlane
from tests.controller.children.apps import MAP, STATEFUL_SET, workload
from tests.kube.test_uninstall import Operator
from tests.support.waiting import eventually

pytestmark = pytest.mark.kube

PAGE = (Path(__file__).parents[2] / "docs/howto/opt-in.md").read_text()
PROGRAM, COMMANDS = re.findall(r"```\w+\n(.*?)```", PAGE, re.DOTALL)


def test_a_stateful_set_opts_in_and_out_while_the_operator_is_down(control_plane: ControlPlane, tmp_path: Path) -> None:
    client, (opt_in, opt_out) = control_plane.client, COMMANDS.splitlines()
    namespace = client.resource("v1", "Namespace").create({"metadata": {"generateName": "opt-in-"}}).name
    sets, key = client.resource(STATEFUL_SET), f"{namespace}/db"
    for name in ("db", "other"):
        sets.create(workload(STATEFUL_SET, replicas=0) | {"metadata": {"name": name, "namespace": namespace}})

    def children() -> list[str]:
        return [each.name for each in client.resource(MAP).list(namespace=namespace) if each.owner_references]

    with Operator(control_plane, namespace, tmp_path, PROGRAM) as operator:
        operator.follow("kubectl apply -k manifests")
        operator.start()
        operator.kubectl(*opt_in.partition("#")[0].split()[1:])
        eventually(lambda: children() == ["db"])
        assert sets.get(key).finalizers
        operator.close()

        operator.kubectl(*opt_out.partition("#")[0].split()[1:])
        diff = [sys.executable, "-m", "pysedna", "diff", *operator.options, "--kubeconfig=account"]
        assert "it has opted out" in subprocess.run(diff, cwd=tmp_path, capture_output=True, text=True).stdout
        operator.start()
        eventually(lambda: not sets.get(key).finalizers)
    assert children() == []
    assert not sets.get(f"{namespace}/other").finalizers
