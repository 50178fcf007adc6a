"""The status page in headless Chromium, over made-up clusters."""

import json
import time
from collections.abc import Callable, Iterator
from typing import Any

import msgspec
import pytest
from msgspec.structs import replace

from informers import InformerStopped
from informers.objects import rfc3339
from pysedna.sedna.api.learning import TrainTrigger
from pysedna.sedna.status import web
from pysedna.sedna.status.observe import with_missing_samples
from pysedna.sedna.status.snapshot import Condition, Dataset, Event, Job, Round, Snapshot, Training, WorkerPod
from tests.sedna.jobs import make
from tests.sedna.status import snapshots
from tests.sedna.status.fleets import Fleet
from tests.support.browser import Browser


class Page:
    """The open page. `snapshot` is what the manager tells."""

    def __init__(self, browser: Browser) -> None:
        self.browser, self.snapshot = browser, snapshots.plant(10)
        self.read: Callable[[], Snapshot] = lambda: self.snapshot
        self.server = snapshots.serve(lambda: self.read())

    def open(self, snapshot: Snapshot, *, width: int = 1280, height: int = 900) -> None:
        self.snapshot = snapshot
        self.browser.open(f"http://{self.server.address}/", width=width, height=height)
        self.refresh()

    def refresh(self) -> None:
        """Let the page ask the manager now."""
        self.browser.run("poll()")

    def texts(self, selector: str) -> list[str]:
        """The visible text of the elements that match."""
        found = f"[...document.querySelectorAll({json.dumps(selector)})]"
        texts: list[str] = self.browser.run(f"{found}.filter(one => one.checkVisibility()).map(one => one.textContent)")
        return texts

    def search(self, words: str) -> None:
        self.browser.run("$('q').focus()")
        self.browser.call("Input.insertText", text=words)

    def title(self) -> str:
        return self.texts("h1")[0]


@pytest.fixture
def page(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> Iterator[Page]:
    monkeypatch.setattr(web, "MAX_AGE", 0.0)
    page = Page(browser)
    yield page
    browser.run("poll = () => {}; clearTimeout(timer); stop()")  # it stays for its screenshot, and asks no more
    page.server.stop()


def test_the_page_shows_problems_and_advice(page: Page) -> None:
    page.open(snapshots.plant(10))
    assert page.title() == "3 of 10 jobs need attention"
    assert page.texts("#problems h3") == [
        "Aggregator of bearing-noise-1 keeps crashing",
        "Model bubble-net-v3 does not exist in assembly",
        "Model bubble-net-v3 does not exist in body",
    ]
    assert "Raise its memory limit" in page.texts("#problems .advice")[0]
    assert page.texts("#problems code")[1].strip() == "kubectl get model -n assembly"
    assert len(page.texts("#list .job")) == 10
    page.snapshot = snapshots.plant(10, calm=True)
    page.refresh()
    assert page.title() == "All 10 jobs are healthy"
    assert page.texts("#problems li") == []


def test_a_model_has_one_entry_with_a_bar_which_moves_to_the_problems_in_a_halt(page: Page) -> None:
    fleet = Fleet(200, time.time())
    page.open(fleet.update(*fleet.names[:50]).snapshot())
    assert page.title() == "All 200 jobs are healthy"
    assert page.texts("#rollouts .progress") == ["50 of 200 sites updated, 150 waiting; 200 serving"]
    updated, waiting = (
        page.browser.run(f"document.querySelector('.bar .{part}').offsetWidth") for part in ("updated", "waiting")
    )
    assert waiting / updated == pytest.approx(3, abs=0.1)
    page.snapshot = fleet.halt("site-77").snapshot()
    page.refresh()
    assert page.texts("#problems h3") == ["The rollout of Model net in ns is halted"]
    assert (
        page.texts(".progress")
        == page.texts("#problems .progress")
        == ["50 of 200 sites updated, 150 waiting; 200 serving"]
    )
    assert "site-77 on node node-site-77: container infer keeps exiting" in page.texts("#problems .message")[0]
    copied = page.browser.run("[...document.querySelectorAll('#problems [data-copy]')].map(one => one.dataset.copy)")
    resume = "kubectl annotate model net -n ns --field-manager=manual --overwrite sedna.io/resume=0a1b2c3d"
    assert copied[1:] == [resume, f"{resume},skip=site-77"]


def test_hundreds_of_jobs_can_be_searched_and_the_address_keeps_the_search(page: Page) -> None:
    page.open(snapshots.plant(300))
    assert len(page.texts("#list .job")) == 300
    assert page.texts("#problems h3")[0] == "Node paint-03 is not ready"
    assert page.texts("#problems .affects")[0].endswith("and 5 more")
    page.search("yard gate")
    found = page.texts("#list .name")
    assert 0 < len(found) < 40
    assert all(name.startswith("gate-plates") for name in found)
    assert page.browser.run("location.hash") == "#q=yard+gate"
    page.browser.press("Escape")
    assert len(page.texts("#list .job")) == 300


def test_a_job_can_be_opened_and_closed_with_the_keyboard(page: Page) -> None:
    page.open(snapshots.plant(10))
    page.browser.run("document.querySelector('#list [role=option]').focus()")
    page.browser.press("ArrowDown")
    page.browser.press("Enter")
    assert page.texts("#job h2") == ["bearing-noise-1"]
    assert page.browser.run("document.activeElement.textContent") == "bearing-noise-1"
    page.browser.press("Escape")
    assert page.texts("#job h2") == []
    assert page.browser.run("document.activeElement.dataset.job") == "FederatedLearningJob/body/bearing-noise-1"


def test_the_page_reports_an_unknown_job_in_the_address(page: Page) -> None:
    page.open(snapshots.plant(10))
    page.browser.run("location.hash = 'job=x'")
    page.browser.run("readAddress()")
    assert "This job does not exist any more." in page.texts("#job p")


def test_the_page_shows_the_last_known_state_during_an_outage(page: Page) -> None:
    page.open(snapshots.outage())
    assert page.title() == "The API server does not respond"
    assert len(page.texts("#list .job")) == 10
    page.snapshot = snapshots.restarted()  # a new manager, which knows nothing
    page.refresh()
    assert len(page.texts("#list .job")) == 10


def test_the_page_reports_that_the_manager_does_not_respond(page: Page) -> None:
    page.open(snapshots.plant(10))
    page.server.stop()
    page.refresh()
    assert page.title() == "The manager does not respond"
    assert len(page.texts("#list .job")) == 10
    page.browser.problems.clear()  # the browser reports the failed request


def test_text_from_the_cluster_never_becomes_markup(page: Page) -> None:
    page.open(snapshots.hostile())
    assert page.browser.run("document.querySelectorAll('img, #page script, [onload], [onerror]').length") == 0
    assert any(snapshots.HOSTILE[0] in title for title in page.texts("#problems h3"))
    copied = page.browser.run("[...document.querySelectorAll('[data-copy]')].map(one => one.dataset.copy)")
    assert any("""'$(touch /tmp/owned)`id`;'\\''"'""" in line for line in copied)
    assert not any(ord(letter) < 32 or letter == "\u202e" for line in copied for letter in line)


@pytest.mark.parametrize("width", [320, 800])
@pytest.mark.parametrize(
    "scene",
    [lambda: snapshots.plant(300), snapshots.hostile, Fleet(8).halt("site-1").snapshot],
    ids=["300", "hostile", "halt"],
)
def test_the_page_fits_its_window(page: Page, scene: Callable[[], Snapshot], width: int) -> None:
    page.open(scene(), width=width)
    assert page.browser.run("document.documentElement.scrollWidth") <= width


def test_unchanged_parts_are_not_redrawn(page: Page) -> None:
    page.open(snapshots.plant(10, calm=True))
    page.browser.run(
        "var seen = new MutationObserver(() => {}); seen.observe(document, {subtree: true, childList: true})"
    )
    page.browser.run("take(state), render()")
    assert page.browser.run("seen.takeRecords().map(record => record.target.textContent)") == []


def job_with(key: str, type: str, message: str = "", *, age: float = 60, **fields: Any) -> Job:
    """Return a service NAMESPACE/NAME that has had one true condition for `age` seconds."""
    (namespace, name), since = key.split("/"), rfc3339(time.time() - age)
    job = Job(snapshots.JI, namespace, name, since, "starting", since, (Condition(type, "True", since, "", message),))
    return replace(job, **fields)


def calm_with(*jobs: Job, **fields: Any) -> Snapshot:
    calm = snapshots.plant(10, calm=True)
    return replace(calm, jobs=(*calm.jobs, *jobs), **fields)


def test_a_problem_links_to_the_jobs_that_it_affects_now(page: Page) -> None:
    first, second = (job_with(key, "Pending", 'Model "helmet-net" not found') for key in ("ns/helmet", "ns/gate"))
    page.open(calm_with(first))
    for jobs, links in (([first, second], ["ns/helmet", "ns/gate"]), ([second], ["ns/gate"])):
        page.snapshot = calm_with(*jobs)
        page.refresh()
        assert page.texts("#problems a") == links


def test_jobs_of_one_name_are_told_apart_by_their_namespaces(page: Page) -> None:
    twins = [job_with(key, "Pending", 'admission webhook "w" denied the request') for key in ("a/gate", "b/gate")]
    page.open(calm_with(*twins, events=tuple(Event(job.since, "Normal", "Said", job.id, "x") for job in twins)))
    assert page.texts("#problems .affects a") == page.texts("#events a") == ["a/gate", "b/gate"]


def test_the_buttons_of_the_states_count_each_job_once(page: Page) -> None:
    old = job_with("ns/old", "Failed", state="failed", age=3 * 86400)
    page.open(calm_with(job_with("ns/broken", "Failed", state="failed"), old))
    assert page.title() == "1 of 12 jobs needs attention"
    assert page.texts("#states button") == ["1 needs attention", "9 running", "1 finished", "1 failed earlier"]
    page.browser.click("1 needs attention")
    assert page.texts("#list .name") == ["broken"]


def test_a_row_has_the_reason_and_the_age_of_its_own_job(page: Page) -> None:
    text, ages = 'Model "net" not found', {"ns/a": 600, "ns/b": 130}
    page.open(
        calm_with(*(job_with(key, "Pending", text, age=age, reason="ModelNotFound") for key, age in ages.items()))
    )
    assert page.texts("#list .attention time") == ["ModelNotFound for 10 min", "ModelNotFound for 2 min"]


def test_a_field_without_effect_is_a_note_and_no_problem(page: Page) -> None:
    page.open(calm_with(job_with("ns/a", "FieldsIgnored", "no effect: spec.completionMode", state="running")))
    page.search("completionMode")
    assert page.title() == "All 11 jobs are healthy"
    assert page.texts("#list .name, #notes .message, #notes a") == ["a", "no effect: spec.completionMode", "ns/a"]


def test_enter_opens_the_job_whose_name_was_typed(page: Page) -> None:
    page.open(calm_with(job_with("shipyard/cam-2", "Pending", "x"), job_with("yard/cam-2", "Running", state="running")))
    page.search("yard/cam-2")
    page.browser.press("Enter")
    assert page.browser.run("openJob") == f"{snapshots.JI}/yard/cam-2"


@pytest.mark.parametrize("words", ["scan-reid-0", "pod/scan-reid-0"])
def test_enter_opens_the_job_of_the_pod_whose_name_was_typed(page: Page, words: str) -> None:
    def scan(name: str) -> Job:
        worker = WorkerPod("worker", f"{name}-reid-0", "edge-1", "running", rfc3339(time.time()))
        return job_with(f"ns/{name}", "Running", state="running", workers=(worker,))

    page.open(calm_with(scan("door-scan"), scan("scan")))
    page.search(words)
    page.browser.press("Enter")
    assert page.texts("#job h2") == ["scan"]


@pytest.mark.parametrize("words", ["yolo", "model/yolo", "photos", "ns/photos"])
def test_a_model_or_dataset_leads_to_the_jobs_that_use_it(page: Page, words: str) -> None:
    page.open(calm_with(job_with("ns/a", "Running", state="running", models=("yolo",), datasets=("photos",))))
    page.search(words)
    assert page.texts("#list .name") == ["a"]


def test_enter_opens_a_job_only_if_it_is_the_only_best_match(page: Page) -> None:
    def using(name: str, model: str, **fields: Any) -> Job:
        return job_with(f"ns/{name}", "Running", state="running", models=(model,), **fields)

    search = replace(using("find", "big"), kind="ObjectSearchService", datasets=("reid-photos",))
    page.open(
        calm_with(using("door", "helmet-v2"), using("yard", "helmet"), search, using("scan", "big", kind="ReidJob"))
    )
    for words, listed, opened in [
        ("helmet", ["yard", "door"], ["yard", "Model helmet"]),
        ("Reid", ["scan", "find"], ["scan", "Model big"]),
        ("helm", ["door", "yard"], []),
        ("big", ["find", "scan"], []),
        ("photo", ["find"], ["find", "Model big", "Dataset reid-photos"]),
    ]:
        page.browser.run("location.hash = 'namespace=ns'; readAddress()")
        page.search(words)
        page.browser.press("Enter")
        assert (page.texts("#list .name"), page.texts("#job h2, #job .uses li")) == (listed, opened)


def test_the_workers_of_a_deleted_node_are_unknown(page: Page) -> None:
    worker = WorkerPod("worker", "a-0", "removed", "running", rfc3339(time.time()))
    page.open(calm_with(job_with("ns/a", "Running", state="running", workers=(worker,))))
    assert (page.title(), page.texts("#problems h3")) == (
        "1 of 11 jobs needs attention",
        ["Node removed does not exist"],
    )
    assert page.texts(".node.gone .name") == ["removed"]
    open_job(page, "ns/a")
    assert page.texts(".at-work time")[0].startswith("unknown")


def test_the_header_tells_a_standby_from_the_leader(page: Page) -> None:
    page.open(calm := calm_with())
    assert page.texts("#live") == ["Live"]
    page.open(replace(calm, leader=replace(calm.leader, name="another")))
    assert page.texts("#live") == ["Standby"]


def test_a_dataset_that_has_not_been_counted_is_not_shown_as_empty(page: Page) -> None:
    trigger = msgspec.convert(make.trigger("num_of_samples", 500), TrainTrigger)
    now = rfc3339(time.time())
    round = Round("Train", "Waiting", now, Training(trigger, 0.8, 0, now))
    job = job_with("ns/a", "Waiting", state="running", round=round, datasets=("photos",))
    page.open(
        calm_with(
            *with_missing_samples([job], [Dataset("ns", "photos", Condition("Ready", "Unknown", now), (job.id,))])
        )
    )
    assert "samples not counted yet" in page.texts("#list time")
    open_job(page, "ns/a")
    assert "Dataset photos has not been counted yet" in page.texts("#job > p")[1]


def open_job(page: Page, key: str) -> None:
    page.browser.run(f"location.hash = 'job={snapshots.JI}/{key}'; readAddress()")


def test_a_job_that_covers_the_page_says_that_the_manager_does_not_respond(page: Page) -> None:
    page.open(calm_with(replace(job_with("ns/a", "Running", state="running"), message="all is well")), width=375)
    open_job(page, "ns/a")
    page.server.stop()
    page.refresh()
    assert page.texts("#job > p")[1].startswith("The manager does not respond")
    page.browser.problems.clear()  # the browser reports the failed request


def test_a_job_is_not_called_gone_while_the_manager_starts(page: Page) -> None:
    calm = calm_with(replace(job_with("ns/a", "Running", state="running"), message="all is well"))
    page.open(replace(calm, jobs=(), api=replace(calm.api, synced=False)))
    open_job(page, "ns/a")
    assert page.texts("#job > p")[1] == "The manager is starting."
    page.snapshot = calm
    page.refresh()
    assert page.texts("#job > p")[1] == "all is well"


def test_a_job_that_waits_for_samples_says_how_many_it_has_and_needs(page: Page) -> None:
    round = Round("Train", "Waiting", rfc3339(time.time()), samples=(12, 64))
    page.open(calm_with(job_with("ns/a", "Waiting", state="running", round=round, datasets=("photos",))))
    assert "has 12 of 64 samples" in page.texts("#list time")
    open_job(page, "ns/a")
    assert "Dataset photos has 12 new samples, and the next training needs 64" in page.texts("#job > p")[1]


@pytest.mark.parametrize(("namespace", "titles"), [("ns", ["The rollout of Model net in ns is paused"]), ("other", [])])
def test_a_paused_rollout_is_shown_in_its_namespace(page: Page, namespace: str, titles: list[str]) -> None:
    snapshot = Fleet(4, time.time()).update("site-0").snapshot()
    page.open(replace(snapshot, rollouts=(replace(snapshot.rollouts[0], paused=True),)))
    page.browser.run(f"location.hash = 'namespace={namespace}'; readAddress()")
    assert page.texts("#problems h3") == titles


def test_a_jump_to_a_section_keeps_the_search(page: Page) -> None:
    page.open(snapshots.plant(300), width=360, height=640)
    page.search("gate")
    page.browser.run("[...document.querySelectorAll('.jump > *')].find(one => one.textContent === 'Nodes').click()")
    assert page.browser.run("[location.hash, $('q').value]") == ["#q=gate", "gate"]
    assert page.browser.run("$('nodes').getBoundingClientRect().top") < 100


@pytest.mark.parametrize("count", [10, 60])
def test_jobs_of_one_name_can_be_told_apart_on_a_phone(page: Page, count: int) -> None:
    plant, twin = snapshots.plant(count, calm=True), job_with("a/cam", "Running", state="running")
    twins = twin, replace(twin, namespace="b"), replace(twin, kind="ReidJob")
    page.open(replace(plant, jobs=(*plant.jobs, *twins)), width=360)
    seen = "(row.closest('[role=group]')?.ariaLabel ?? '') + row.innerText"
    rows = page.browser.run(f"[...document.querySelectorAll('#list [data-job$=\"/cam\"]')].map(row => {seen})")
    assert len(set(rows)) == 3


def test_an_open_job_has_the_commands_of_its_problems(page: Page) -> None:
    page.open(Fleet(8, time.time()).halt("site-1").snapshot())
    page.browser.run("document.querySelector('#problems .affects a').click()")
    assert page.texts("#job .problem code") == page.texts("#problems code") != []


def test_each_event_keeps_its_own_words(page: Page) -> None:
    job = job_with("ns/a", "Running", state="running")
    events = tuple(
        Event(job.since, "Warning", "Exit", job.id, f"code {code}", count) for code, count in ((1, 3), (2, 1))
    )
    page.open(calm_with(job, events=events))
    assert page.texts("#events .event > div") == ["ns/a code 1 (reported 3 times)", "ns/a code 2"]


def test_a_job_that_failed_long_ago_is_not_called_healthy(page: Page) -> None:
    page.open(calm_with(job_with("ns/broken", "Failed", state="failed", age=3 * 86400)))
    assert page.texts("#verdict h1, #verdict p") == [
        "No job needs attention",
        "9 running, 1 finished, 1 failed earlier.",
    ]


def test_a_suspended_job_is_shown_as_suspended(page: Page) -> None:
    page.open(calm_with(job_with("ns/later", "Suspended", state="suspended", age=7200)))
    assert page.title() == "All 11 jobs are healthy"
    page.browser.click("1 suspended")
    assert page.texts("#list .name, #list time") == ["later", "suspended for 2 h"]


@pytest.mark.parametrize(
    ("words", "names", "problems"),
    [
        ("bubble-net-v3", ["weld-seams-0", "gate-plates-9"], 2),
        ("bearing-noise-1-trainer-0", ["bearing-noise-1"], 1),
        ("OOMKilled", ["bearing-noise-1"], 1),
        ("JointInferenceService", ["surface-defects-8", "surface-defects-2", "mask-check-5"], 0),
        ("foundry/surface-defects-2", ["surface-defects-2"], 0),
        ("jointinferenceservice/mask-check-5", ["mask-check-5"], 0),
    ],
)
def test_the_search_finds_what_the_page_shows(page: Page, words: str, names: list[str], problems: int) -> None:
    page.open(snapshots.plant(10))
    page.search(words)
    assert (page.texts("#list .name"), len(page.texts("#problems li"))) == (names, problems)


def test_the_page_reports_that_its_first_request_fails_and_recovers(page: Page) -> None:
    def stopping() -> Snapshot:
        raise InformerStopped("stopped")

    page.read = stopping
    page.open(snapshots.plant(10))
    assert page.title() == "The manager does not respond"
    assert "HTTP status 503" in page.texts("#verdict p")[0]
    page.read = lambda: page.snapshot
    page.refresh()
    assert page.title() == "3 of 10 jobs need attention"
    page.browser.problems.clear()  # the browser reports the failed request


def test_complete_rollouts_leave_the_jobs_on_the_first_screen(page: Page) -> None:
    (complete,) = Fleet(2, time.time()).update("site-0", "site-1").snapshot().rollouts
    rollouts = tuple(replace(complete, model=f"net-{number}") for number in range(12))
    page.open(replace(snapshots.plant(50), rollouts=rollouts), width=1280, height=800)
    assert page.browser.run("document.querySelector('#list .job').getBoundingClientRect().bottom") < 800
    assert len(page.texts(".rollout")) == 10
    page.search("ns/net-11")
    assert page.texts(".rollout b") == ["net-11"]
