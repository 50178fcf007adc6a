"""`pysedna run` with a kind whose versions need conversion."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from informers import ApiError, Client
from pysedna.testing.cluster import LocalCluster
from tests.support import versions
from tests.support.versions import ZONE, Timer, TimerSpec, TimerSpecV2, TimerV2, TimerV3, timer

PYSEDNA = [sys.executable, "-m", "pysedna"]
WAIT = 60.0


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return Path(shutil.copy(versions.__file__, tmp_path / "timers.py"))


def last_line(file: Path, *arguments: str) -> tuple[int, str]:
    done = subprocess.run([*PYSEDNA, *arguments, file.name], cwd=file.parent, capture_output=True, text=True)
    assert "Traceback" not in done.stderr
    return done.returncode, done.stderr.splitlines()[-1]


@pytest.mark.slow
def test_the_embedded_cluster_is_refused_in_one_line(file: Path) -> None:
    problem = "timers.py converts between API versions, which the embedded cluster cannot do"
    assert last_line(file, "run", "--local") == (1, f"error: {problem}: add --control-plane real")


@pytest.mark.slow
def test_a_crd_is_not_installed_without_its_conversion(file: Path) -> None:
    assert last_line(file, "crds")[1].endswith("without its conversion webhook: use pysedna manifests")
    with LocalCluster(controllers=False) as cluster:
        install = ("run", "--install-crds", f"--kubeconfig={cluster.kubeconfig}")
        assert last_line(file, *install)[1].endswith("with `pysedna manifests` instead of --install-crds")
        file.write_text(file.read_text().replace("manager.conversion(Timer, TimerV3", "dict(a=TimerV3"))
        assert last_line(file, *install)[1].startswith("error: timers.py: Timer.versions.example.com needs a conv")


@pytest.mark.kube
@pytest.mark.usefixtures("control_plane")
def test_a_real_api_server_converts_writes_lists_and_watches(file: Path) -> None:
    command = [*PYSEDNA, "run", "--local", "--control-plane=real", str(file)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as run:
        try:
            assert run.stdout is not None
            kubeconfig = next(line for line in run.stdout if "KUBECONFIG=" in line).strip().partition("=")[2]
            assert any("manager timers is running" in line for line in run.stdout)
            with Client.from_kubeconfig(kubeconfig) as client:
                use_all_versions(client)
        finally:
            run.terminate()
            run.communicate(timeout=WAIT)
    assert run.returncode == 0


def use_all_versions(client: Client) -> None:
    v1, v2, v3 = client.resource(Timer), client.resource(TimerV2), client.resource(TimerV3)
    key = v2.apply(timer("v2", minutes=1, zone="CET"), field_manager="user").key
    v2.wait_until(
        key, lambda found: found is not None and found.status.is_true("Ready"), WAIT
    )  # the controller writes v1
    stored = v1.get(key)
    assert (stored.spec, stored.metadata.annotations) == (TimerSpec(60), {ZONE: "CET"})
    assert [item.spec.duration for item in v3.list().items] == ["60s"]

    # Server-side apply converts once more for each version in which a field is owned.
    assert v2.apply(timer("v2", minutes=2, zone="EET"), field_manager="user").spec == TimerSpecV2(2, 0, "EET")
    with v2.watch(
        resource_version=stored.metadata.resource_version, allow_bookmarks=False, timeout_seconds=WAIT
    ) as events:
        v1.patch(key, {"spec": {"seconds": 150}})
        changed = next(event.object.decode(TimerV2) for event in events if event.object["spec"]["seconds"])
    assert (changed.spec, changed.metadata.annotations) == (TimerSpecV2(2, 30, "EET"), {})

    # When a client switches versions, the API server converts an object from which it has removed that client's fields.
    assert v3.apply(timer("v3", duration="7s"), field_manager="user", force=True).spec.duration == "7s"

    with pytest.raises(ApiError, match=r"spec\.minutes: Invalid value: 100"):
        v2.patch(key, {"spec": {"minutes": 100}})
