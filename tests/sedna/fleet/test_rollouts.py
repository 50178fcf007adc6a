"""Good and bad edits reach a fleet on a real control plane, while sites are offline and the manager is killed.

Whether a site is down, and which model it serves, is judged by what its simulated kubelet runs.
"""

import os
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from pysedna.sedna.api import crds
from pysedna.sedna.jobs.rollouts.progress import Progress
from pysedna.sedna.jobs.rollouts.records import Fetched
from tests.sedna.fleet.fleet import SHARED, Fleet, running_fleet
from tests.sedna.fleet.kubelets import MISSING_IMAGE, Change
from tests.sedna.jobs.rollouts.fleet import crds_that_drop_our_status

pytestmark = pytest.mark.kube

FIRST, GOOD, EXPIRED, CRASHING = (
    f"https://store.example/{name}.pb?signature=secret" for name in ("first", "good", "expired", "crashing")
)
SITES = int(os.environ.get("FLEET_SITES", "200"))
KEPT = "the old worker is kept"


@pytest.mark.parametrize(
    ("size", "has_status"),
    [
        pytest.param(8, True, id="8 sites"),
        pytest.param(8, False, id="8 sites with Sedna's CRDs", marks=pytest.mark.fleet),
        pytest.param(SITES, True, id=f"{SITES} sites", marks=[pytest.mark.fleet, pytest.mark.timeout(36 * SITES)]),
    ],
)
def test_a_good_model_reaches_all_sites_and_a_bad_edit_stops_at_most_one(
    size: int, has_status: bool, tmp_path: Path
) -> None:
    with running_fleet(size, [*crds()] if has_status else crds_that_drop_our_status(), tmp_path) as fleet:
        scene = Scene(fleet, has_status=has_status)
        scene.start()
        scene.ship_a_good_model_while_sites_are_offline()
        scene.ship_an_expired_url()
        scene.edit_all_services_to_a_missing_image()
        scene.ship_a_crashing_model()
        scene.retry()
        scene.skip_the_only_site_that_still_crashes()


class Scene:
    """The steps of the test. Each step begins and ends with all sites serving, except those in a crash loop."""

    def __init__(self, fleet: Fleet, *, has_status: bool) -> None:
        self.fleet, self.kubelets, self.has_status = fleet, fleet.kubelets, has_status
        self.all, self.size, self.quarter = set(fleet.working), len(fleet.sites), len(fleet.sites) // 4

    def start(self) -> None:
        self.fleet.create(FIRST)
        self.wait_for("Complete", FIRST, updated=self.all)
        assert self.fleet.serving(FIRST) == self.all

    def ship_a_good_model_while_sites_are_offline(self) -> None:
        """The first two waves stay open until all other sites wait, so that each wave reaches its largest size."""
        fleet, offline = self.fleet, set(self.fleet.working[::20])
        online = self.all - offline
        with fleet.phase("a good model", may_be_down=self.quarter) as changes:
            self.kubelets.offline, self.kubelets.slow = offline, self.all
            fleet.ship(GOOD)
            first_wave = self.wait_for_full_wave(online, size=1)
            self.kubelets.slow = self.all - first_wave
            self.wait_for_full_wave(online - first_wave, size=self.quarter)
            self.kubelets.slow = set()
            self.wait_until_rolled_out(GOOD)
            assert (fleet.serving(GOOD), fleet.serving(FIRST)) == (online, offline)
            assert [change.url for change in changes()[:2]] == [None, GOOD], "the second wave began too early"
            assert len(changes()) == 2 * len(online), "a site was restarted twice"
            self.expect_columns("True", "Usable", f"{len(online)}/{self.size}", str(len(online)), "Complete")
        with fleet.phase("the offline sites return", may_be_down=len(offline)):
            self.kubelets.offline = set()
            self.wait_for("Complete", GOOD, updated=self.all)
            assert fleet.serving(GOOD) == self.all

    def ship_an_expired_url(self) -> None:
        with self.fleet.phase("an expired URL", may_be_down=0):
            self.kubelets.expired.add(EXPIRED)
            self.fleet.ship(EXPIRED)
            self.wait_until_all_sites_report("whether the URL has expired")
            self.expect_columns("False", "DownloadFailed", f"0/{self.size}", str(len(self.all)), "Running")
            self.fleet.ship(GOOD)
            self.wait_until_no_site_reports_an_obstacle()

    def edit_all_services_to_a_missing_image(self) -> None:
        with self.fleet.phase("a missing image", may_be_down=0):
            self.fleet.set_image(MISSING_IMAGE)
            self.wait_until_all_sites_report("ImagePullBackOff")
            self.fleet.set_image("worker:1")
            self.wait_until_no_site_reports_an_obstacle()

    def ship_a_crashing_model(self) -> None:
        """The leader is also killed while the first site is down, and that site has to go back to an expired URL."""
        with self.fleet.phase("a crashing model", may_be_down=1) as changes:
            self.kubelets.expired.add(GOOD)
            self.kubelets.crashes = {(site, CRASHING) for site in self.all}
            self.fleet.ship(CRASHING)
            self.fleet.until(lambda: changes() and self.fleet.managers.kill_leader(), "the first site is down")
            site = self.wait_until_gone_back()
            assert changes() == [Change(site, None), Change(site, GOOD)]

    def retry(self) -> None:
        """The site that has failed goes first only if it has downloaded the model again, so wait for that download."""

        def is_prepared() -> bool:
            progress = self.wait_for("Halted", CRASHING)
            return any(each.failure and isinstance(each.download, Fetched) for each in progress.waiting)

        self.fleet.until(is_prepared, "the site that has failed is prepared")
        with self.fleet.phase("a retry", may_be_down=1) as changes:
            site = self.resume("retry")
            self.fleet.until(changes, "a site tries the model again")
            assert self.wait_until_gone_back() == site
            assert changes() == [Change(site, None), Change(site, GOOD)]

    def skip_the_only_site_that_still_crashes(self) -> None:
        with self.fleet.phase("a skipped site", may_be_down=self.quarter) as changes:
            site = self.halted_site()
            self.kubelets.crashes = {(site, CRASHING)}
            self.resume("skip the site")
            self.wait_until_rolled_out(CRASHING)
            assert (self.fleet.serving(CRASHING), self.fleet.serving(GOOD)) == (self.all - {site}, {site})
            assert site not in {change.node for change in changes()}

    def wait_for(self, phase: str, url: str, *, updated: set[str] | None = None) -> Progress:
        def reached() -> Progress | None:
            progress = self.fleet.progress(url)
            if progress is None or progress.phase != phase or progress.replacing:
                return None
            return progress if updated in (None, {site.name for site in progress.updated}) else None

        return self.fleet.until(reached, f"the rollout of {url} is {phase}")

    def wait_for_full_wave(self, sites: set[str], *, size: int) -> set[str]:
        """Wait until `size` of the sites are down and the other sites wait for their turn. Return the wave."""

        def wave() -> set[str]:
            down, progress = sites - self.kubelets.serving().keys(), self.fleet.progress(GOOD)
            # A site that has got its place may not have stopped yet, for example because the leader was killed.
            has_begun = progress is not None and {site.name for site in progress.replacing} <= down
            is_full = has_begun and len(down) >= size and sites <= down | self.fleet.reporting("reaches this site")
            return down if is_full else set()

        down = self.fleet.until(wave, f"{size} sites are down, and the other sites wait")
        assert len(down) == size
        return down

    def wait_until_rolled_out(self, url: str) -> None:
        """Wait as a user would, unless the CRD drops the condition."""
        if not self.has_status:
            self.wait_for("Complete", url)
            return
        kubectl = self.fleet.kubectl
        command = [*kubectl.command, "wait", "--for=condition=RolledOut", f"model/{SHARED.name}", "--timeout=2h"]
        with subprocess.Popen(command, env=kubectl.environment, stdout=subprocess.DEVNULL) as waiting:
            try:
                self.fleet.until(lambda: waiting.poll() is not None, "kubectl wait has returned")
            finally:
                waiting.kill()
        assert waiting.returncode == 0

    def wait_until_all_sites_report(self, cause: str) -> None:
        self.fleet.until(lambda: self.fleet.reporting(cause) == self.all, f"all services report {cause!r}")
        assert self.fleet.reporting(KEPT) == self.all

    def wait_until_no_site_reports_an_obstacle(self) -> None:
        self.fleet.until(lambda: not self.fleet.reporting(KEPT), "all services have noticed the correction")
        self.wait_for("Complete", GOOD, updated=self.all)

    def wait_until_gone_back(self) -> str:
        """Wait until the rollout has halted and all sites serve the good model. Return the site that has failed."""
        site = self.halted_site()
        self.fleet.until(lambda: self.fleet.serving(GOOD) == self.all, "all sites serve the good model")
        self.fleet.until(lambda: self.fleet.reporting("went back") == {site}, f"{site} reports its rollback")
        self.expect_columns("False", "RolloutHalted", f"0/{self.size}", str(len(self.all)), "Halted")
        return site

    def halted_site(self) -> str:
        halt = self.wait_for("Halted", CRASHING).halt
        assert halt is not None
        return halt.site

    def resume(self, advice: str) -> str:
        """Run the command that follows `advice` in the description of the Model. Return the site that has failed."""
        attempt, site = self.wait_for("Halted", CRASHING).attempt, self.halted_site()
        # If the CRD drops the Model's conditions, the message is only in an Event.
        source = ("get", f"model/{SHARED.name}") if self.has_status else ("events", f"--for=model/{SHARED.name}")
        pattern = f"{advice} with `kubectl ([^`]*={attempt}[^`]*)`"
        found = self.fleet.until(lambda: re.search(pattern, self.fleet.kubectl(*source, "--output=json")), pattern)
        assert "secret" not in self.fleet.kubectl("events")
        assert not self.fleet.reporting("secret")
        self.fleet.kubectl(*shlex.split(found[1]))
        return site

    def expect_columns(self, *values: str) -> None:
        """Wait until `kubectl get models` shows these values in the columns from READY to ROLLOUT."""

        def shown() -> list[str]:
            return self.fleet.kubectl("get", "models", SHARED.name, "--no-headers").split()[1:6]

        if self.has_status:
            self.fleet.until(lambda: shown() == [*values], f"kubectl get models shows {values}")
