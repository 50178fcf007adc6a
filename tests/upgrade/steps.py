"""The upgrade steps of UPGRADING.md. A step is taken only if the earlier commit needs it, so that it hides no fault."""

import re
import subprocess

from informers import yaml
from tests.support.waiting import TIMEOUT
from tests.upgrade.programs import ROOT, Version


class Steps:
    """What the user of the version `old` has to do for an upgrade."""

    def __init__(self, old: Version) -> None:
        self._old = old
        self._program = old.folder / "databases.py"
        self._current_text = self._program.read_text()
        signature = old.run("-c", "import inspect, pysedna; print(inspect.signature(pysedna.Manager.reconciler))")
        self._predates_add_on = "add_on" not in signature

    def write_old_programs(self) -> None:
        """Make the operators look as they did before the user took the steps."""
        if self._predates_add_on:
            self._program.write_text(self._current_text.replace(", add_on=False", ""))

    def before_upgrade(self) -> None:
        self._program.write_text(self._current_text)

    def after_upgrade(self) -> None:
        if self._predates_add_on:
            self._remove_finalizer_of_add_on()

    def _remove_finalizer_of_add_on(self) -> None:
        """Run the command of the guide, with the replacements that the guide asks for."""
        page = (ROOT / "docs/howto/uninstall.md").read_text()
        command = re.findall(r"## Remove the operator's finalizer\n.*?```\n(.*?)```", page, re.DOTALL)[0]
        (reconciler,) = yaml.load((self._old.folder / "budgets-manifests/reconcilers.yaml").read_bytes())
        command = command.replace("backups.example.com", "deployments.apps").replace("RECONCILER", reconciler)
        command = command.replace("--namespace shop", "--all-namespaces")
        bash = ["bash", "-e", "-o", "pipefail", "-c", command]
        subprocess.run(bash, env=self._old.kubectl.environment, timeout=TIMEOUT, check=True)
