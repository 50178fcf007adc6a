"""`Network`: decides what happens to the requests and watches of the replicas, and logs it."""

import json
import random
import time
from http import HTTPStatus
from typing import NamedTuple

from tests.controller.histories.proxy import Proxy, Request, Response, refusal
from tests.controller.histories.world import World

REQUEST_TIMEOUT = 4.0
"""Seconds after which a replica gives up a request."""

_WRITE_FAULTS = ("lose_response", "land_late", "time_out")
_SPARED = ("leases", "events")  # elections and the recorder have tests of their own


class _Hold(NamedTuple):
    end: float
    fault: str


class Network:
    """There are faults only while `is_faulty` is set."""

    def __init__(self, world: World) -> None:
        self._world, self._scenario = world, world.scenario
        self._dice = random.Random(f"faults {world.scenario.seed}")
        self._holds: dict[tuple[Proxy, str], _Hold] = {}
        self.is_faulty = False
        self.faults = 0
        self.in_flight: set[Request] = set()
        self.deleted: set[str] = set()
        """The uids of the objects that a replica has deleted."""
        self.created_late: dict[str, str] = {}
        """The uids of the objects that were created after a replica had given up the request, with its name."""
        self.finalized_by: dict[str, str] = {}
        """For the uid of each deleted App, the replica that last removed a finalizer from it."""
        self.changed_late: set[tuple[str, str]] = set()
        """The uid and version of each object that a write has changed after a replica had given up the request."""
        self.unanswered_far: set[str] = set()
        """The replicas that were left without an answer to a write in the far namespace."""

    def carry(self, request: Request, replica: str) -> Response | None:
        """Take a request to the API server and its response back, or fail to."""
        if not request.target or request.target[0] in _SPARED:
            return request.forward()
        self.in_flight.add(request)
        try:
            return self._carry_with_fault(request, replica)
        finally:
            self.in_flight.discard(request)

    def _carry_with_fault(self, request: Request, replica: str) -> Response | None:
        fault = self._draw_fault(request)
        what = f"{request.command} {'/'.join(request.target)}" + (f" [{fault}]" if fault else "")
        is_far_write = request.command in ("POST", "PATCH") and f"/{self._world.far}/" in request.path
        if is_far_write and fault in ("error", "reset", *_WRITE_FAULTS):
            self.unanswered_far.add(replica)
        if fault in ("error", "throttle", "reset"):
            self._world.log(replica, what)
            return None if fault == "reset" else refusal(500 if fault == "error" else 429)
        if is_late := fault in ("land_late", "time_out"):
            self._world.log(replica, f"{what} is held")
            time.sleep(REQUEST_TIMEOUT if fault == "time_out" else 0)
            request.cut()
            time.sleep(self._dice.uniform(0, 1.2))
        response = request.forward()
        self._record(request, response, what, replica, is_late=is_late)
        if fault == "slow_response":
            time.sleep(self._dice.uniform(0.1, 0.9))
        return None if fault == "lose_response" else response

    def hold_watches(self, proxy: Proxy) -> None:
        """Hold the events of some kinds, each for a while. They end with one of the scenario's faults."""
        if not self.is_faulty or not self._scenario.watch_faults:
            return
        for plural in ("apps", *(f"{kind.lower()}s" for _, kind in self._world.child_kinds)):
            if (proxy, plural) not in self._holds and self._dice.random() < 0.7:
                self.faults += 1
                self._world.log("network", f"holds the events of {plural} for {proxy.url}")
                proxy.hold(plural)
                fault = self._dice.choice(self._scenario.watch_faults)
                self._holds[proxy, plural] = _Hold(time.monotonic() + self._dice.uniform(0.3, 3.0), fault)

    def release_due_watches(self) -> None:
        for key in [key for key, hold in self._holds.items() if hold.end < time.monotonic()]:
            self._release(*key)

    def heal(self) -> None:
        self._world.log("network", "has no more faults")
        self.is_faulty = False
        for key in [*self._holds]:
            self._release(*key)

    def _release(self, proxy: Proxy, plural: str) -> None:
        fault = self._holds.pop((proxy, plural)).fault
        self._world.log("network", f"releases the events of {plural} for {proxy.url} [{fault}]")
        proxy.release(plural, fault)

    def _draw_fault(self, request: Request) -> str:
        faults, rate = self._scenario.request_faults, self._scenario.fault_rate
        if request.command == "GET":
            faults, rate = [fault for fault in faults if fault not in _WRITE_FAULTS], rate / 2
        if not self.is_faulty or not faults or self._dice.random() > rate:
            return ""
        self.faults += 1
        return self._dice.choice(faults)

    def _record(self, request: Request, response: Response, what: str, replica: str, *, is_late: bool) -> None:
        details = ""
        if request.command != "GET" and response.code < HTTPStatus.MULTIPLE_CHOICES:
            answer = json.loads(response.body)
            subject = answer["details"] if answer["kind"] == "Status" else answer["metadata"]
            details = f"{subject['name']} ({subject['uid'][:8]}) version {subject.get('resourceVersion', '-')}"
            if answer["kind"] == "App" and "deletionTimestamp" in subject and b'"finalizers"' in request.body:
                self.finalized_by[subject["uid"]] = replica
            if request.command == "DELETE":
                self.deleted.add(subject["uid"])
            elif is_late and response.code == HTTPStatus.CREATED:
                self.created_late[subject["uid"]] = replica
            elif is_late:
                self.changed_late.add((subject["uid"], subject["resourceVersion"]))
        body = request.body.decode() if request.target[0] == "apps" else ""
        self._world.log(replica, f"{what} -> {response.code} {details} {body}".rstrip())
