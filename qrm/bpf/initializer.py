"""`MapInitializer`: opens or creates the BPF map of priorities, and attaches the evaluator, in the background.

The evaluator is our BPF program that chooses OOM victims by their priority in the map.

How the map is obtained depends on the kernel, and on whether other software controls the kernel's OOM policy. So, as in
Katalyst, users can register init functions that provide the map. For example, an init function can load a custom OOM
policy and return the policy's map. If the policy is in a BPF object file, you can register the path of the file instead
of a function. The registered functions and files are called sources.
"""

import errno
import logging
import os
import threading
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NamedTuple, Protocol, Self

from qrm.bpf.evaluator import Evaluator, attach_evaluator, attach_policy
from qrm.bpf.links import links_folder, pinned_links
from qrm.bpf.maps import HashMap
from qrm.errors import BpfError

_log = logging.getLogger(__name__)

DEFAULT_PATH = "/sys/fs/bpf/oom_priority"

INTERVAL = 5.0
"""Seconds between two attempts to obtain the map, as in Katalyst."""


@dataclass(frozen=True, slots=True)
class MapConfig:
    """Where the map of priorities is, and how to create it."""

    path: str = DEFAULT_PATH
    name: str = "oom_priority"
    max_entries: int = 65536


type InitFunction = Callable[[MapConfig], HashMap | None]
"""A function that returns the map of priorities, or None if the function does not apply to this machine.

The map must have `u64` keys and `s64` values. `MapInitializer` takes ownership of the map, and pins it at `config.path`
if nothing is pinned there. The function may be slow. It is called again if the pinned file at `config.path` is removed.

If the function raises an exception, the exception is logged, and the function is called again after 5 seconds. No later
source is tried meanwhile, because a map from that source would replace the intended map for good.
"""


def reuse_or_create(config: MapConfig) -> HashMap:
    """Open the pinned map and check its type, or create and pin a new map.

    By default, this function is tried after all other registered ways to get the map.
    """
    return HashMap.open_or_create(config.path, name=config.name, max_entries=config.max_entries)


class Attachment(Protocol):
    """Programs that are attached to the kernel."""

    def pin_links(self, folder: str) -> None:
        """Pin the links of the programs again."""

    def close(self) -> None:
        """Close the programs. They stay attached if their links are pinned."""


type Attach = Callable[[HashMap, str], Attachment]
"""Attaches programs that read a map, and pins their links in the given folder; see `qrm.bpf.links`."""


class MapSource(NamedTuple):
    """A registered way to get the map."""

    name: str
    function: InitFunction
    attach: Attach | None = None
    """A function that attaches custom BPF programs for this map; None to attach our own program, `evaluator.bpf.c`."""


class InitRegistry:
    """Functions and object files that may provide the map of priorities. Thread-safe."""

    def __init__(self) -> None:
        self._sources: dict[str, tuple[int, MapSource]] = {}
        self.register("reuse or create", reuse_or_create, order=1000)

    def register(self, name: str, source: InitFunction | str | os.PathLike[str], *, order: int = 0) -> None:
        """Register a function or object file that provides the map. Replace any registration with the same name.

        If a function returns None, or returns a map while another map is pinned, the next source is tried. If no source
        is left, the agent opens or creates the map itself. If a function raises, the exception is logged, and the same
        function is called again after 5 seconds.

        An object file must define a hash map `oom_priority` from `__u64` to `__s64`. When the file is loaded, the
        pinned map takes the place of `oom_priority`. The file's programs then choose the OOM victims, and our own
        program (`evaluator.bpf.c`) is not used. The section name of each program specifies the hook to attach it to. If
        attaching fails, no program is attached, and the agent's readiness check shows the reason.

        :param name: identifies the source
        :param source: a function that opens or creates the map for a `MapConfig`, or the path of a BPF object file
        :param order: sources with a lower value are tried first
        :raises FileNotFoundError: the object file does not exist
        """
        if callable(source):
            added = MapSource(name, source)
        else:
            added = MapSource(name, reuse_or_create, partial(attach_policy, Path(source).resolve(strict=True)))
        if name in self._sources:
            _log.warning("the source %r of the BPF map is replaced", name)
        self._sources[name] = (order, added)

    def sources(self) -> list[MapSource]:
        """Return the sources in the order in which they are tried."""
        return [source for _, source in sorted(self._sources.values(), key=lambda item: item[0])]


_registry = InitRegistry()
register_init = _registry.register
"""Register an init function or a BPF object file in the default registry. See `InitRegistry.register`.

`MapInitializer` uses this registry unless it is given another one.
"""


@dataclass(frozen=True, slots=True)
class MapStatus:
    """The state of the map of priorities and of its BPF program, with the reason if either is unavailable."""

    source: str = ""
    """The name of the registered function or object file that provided the map; empty if there is no map."""
    problem: str = "not initialized yet"
    """The reason why there is no map; empty if the map is available."""
    evaluator: str = "not attached yet"
    """The reason why the BPF program that chooses OOM victims is not attached; empty if it is attached."""


class MapInitializer:
    """Provides the BPF map of priorities.

    The method `start` returns immediately. Until the map is available, the method `current` raises `BpfError`.

    Call the methods `current` and `close` from one thread at a time. Both methods may close a map that an earlier call
    of `current` returned.

    :param config: where the map is pinned, and its size; None for the defaults
    :param registry: the functions and object files that may provide the map
    :param attach: attaches a BPF program that reads the map; see `Attach`. If a registered object file provides the
        map, that file's programs are attached instead.
    """

    def __init__(
        self,
        config: MapConfig | None = None,
        *,
        registry: InitRegistry | None = None,
        attach: Attach = attach_evaluator,
    ) -> None:
        self.config = config or MapConfig()
        self._registry = registry or _registry
        self._attach = self._default_attach = attach
        self._lock = threading.Lock()  # guards `_map`, `_source` and `_program`
        self._map: HashMap | None = None
        self._source = ""
        self._problem = "not initialized yet"
        self._program: Attachment | None = None
        self._program_map = 0  # the ID of the map in the last attempt to attach the BPF program
        self._program_problem = "not attached yet"
        self._highest: int | None = None
        self._pins: set[str] = set()  # the names of the pinned links of `_program`
        self._wake = threading.Event()
        self._stopped = False
        self._thread = threading.Thread(target=self._run, name="bpf-map-initializer", daemon=True)

    @property
    def status(self) -> MapStatus:
        """The current state of the map and of the BPF program that reads the map. May be read from any thread."""
        with self._lock:
            return MapStatus(self._source, "" if self._map else self._problem, self._program_problem)

    def start(self) -> None:
        """Start a thread that tries the registered init functions at once, and every 5 s until it has a map."""
        self._thread.start()

    def current(self) -> HashMap:
        """Return the pinned map without blocking.

        If a different map has been pinned at the configured path since the last call, the new map is returned.

        :raises BpfError: there is no map (yet); the message says why
        """
        with self._lock:
            if self._map is None:
                raise BpfError(errno.EAGAIN, f"there is no BPF map yet: {self._problem}")
            try:
                pinned = HashMap.open_pinned(self.config.path)
            except BpfError as error:
                if error.errno == errno.ENOENT:
                    self._problem = f"the pin {self.config.path} has disappeared"
                    self._drop()
                raise
            if pinned.id == self._map.id:
                pinned.close()
            else:
                _log.warning("the BPF map at %s was replaced; using the new one", self.config.path)
                self._map.close()
                self._map = pinned
                self._wake.set()  # wake the thread, so that it attaches the program to the new map
            return self._map

    def set_highest(self, priority: int) -> None:
        """Tell the evaluator the node's highest priority, now or as soon as the evaluator is attached.

        :param priority: the highest priority of the running containers
        """
        with self._lock:
            self._highest = priority
            self._pass_highest()

    def _pass_highest(self) -> None:
        if self._highest is not None and isinstance(self._program, Evaluator):
            self._program.set_highest(self._highest)

    def close(self) -> None:
        """Close the map and the BPF program. Both stay pinned, so the kernel keeps following the map's entries."""
        self._stopped = True
        self._wake.set()
        if self._thread.ident is not None:
            self._thread.join(1.0)
            if self._thread.is_alive():
                _log.warning("a function that initializes the BPF map does not return; leaving its thread behind")
        with self._lock:
            self._problem = "closed"
            self._drop()
            self._close_program()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def attempt(self) -> None:
        """Obtain a map if there is none. If the map is new, attach the BPF program that reads it.

        The background thread calls this method every 5 s.
        """
        if self._map is None:
            self._initialize()
        if self._map is not None:
            self._use_map()

    def _run(self) -> None:
        while not self._stopped:
            self.attempt()
            self._wake.wait(INTERVAL)
            self._wake.clear()

    def _initialize(self) -> None:
        problems, failure = [], None
        for name, function, attach in self._registry.sources():
            try:
                found = function(self.config)
                is_pinned = found is not None and self._pin(found)
            except Exception as error:  # noqa: BLE001 - user code may raise anything; the next attempt calls it again
                failure = None if isinstance(error, BpfError) else error
                problems.append(f"{name}: {error}" if failure is None else f"{name}: {type(error).__name__}: {error}")
                break
            if found is None:
                problems.append(f"{name}: returned no map")
                continue
            if not is_pinned:  # as after a restart: the pinned map has the entries, and the kernel follows that map
                problems.append(f"{name}: returned another map than the one that is pinned at {self.config.path}")
                _log.warning("%s; trying the next source", problems[-1])
                continue
            self._attach = attach or self._default_attach
            with self._lock:
                self._map, self._source = found, name
                if self._stopped:  # `close` was called in the meantime and may have missed this map, so close it here
                    self._drop()
            _log.info("the BPF map at %s comes from the source %r", self.config.path, name)
            return
        problem = "; ".join(problems)
        if problem != self._problem:
            _log.warning("there is no BPF map, trying again every %g s: %s", INTERVAL, problem, exc_info=failure)
        self._problem = problem

    def _pin(self, found: object) -> bool:
        """Pin `found` at the configured path, where `current` looks for it. Return False if another map is there."""
        if not isinstance(found, HashMap):
            raise TypeError(f"expected the function to return a HashMap or None, got {type(found).__name__}")
        is_pinned = False
        try:
            with HashMap.open_pinned(self.config.path) as pinned:
                is_pinned = pinned.id == found.id
        except BpfError as error:
            if error.errno != errno.ENOENT:
                raise
            found.pin(self.config.path)
            is_pinned = True
        finally:
            if not is_pinned:
                found.close()
        return is_pinned

    def _use_map(self) -> None:
        """Attach the BPF program that reads the pinned map, and keep its links pinned.

        Attaching is tried only once for each map, unless the program of an earlier agent is pinned. That program proves
        that the kernel accepts programs, and it keeps deciding until an attempt succeeds.
        """
        links = links_folder(self.config.path)
        try:
            # Open a separate descriptor for the map. Another thread could call `current`, which may close `self._map`.
            pinned = HashMap.open_pinned(self.config.path)
        except BpfError:  # the pinned file is missing or unusable; the `current` method handles both cases
            return
        with pinned:
            if pinned.id == self._program_map:
                self._restore_pins(links)
                return
            problem = self._program_problem
            with self._lock:
                self._close_program()
            self._program_map = pinned.id
            try:
                program = self._attach(pinned, links)
            except Exception as error:  # noqa: BLE001 - keep the map, because other BPF programs may read it
                if str(error) != problem:
                    _log.info("this process does not make the kernel use the BPF map: %s", error)
                self._program_problem = str(error)
                if pinned_links(links):
                    self._program_map = 0
                return
        with self._lock:
            self._program, self._program_problem, self._pins = program, "", set(pinned_links(links))
            self._pass_highest()
            if self._stopped:  # `close` was called in the meantime and may have missed this program, so close it here
                self._close_program()

    def _restore_pins(self, links: str) -> None:
        """Pin the links again if someone has removed them, such as an earlier agent that was uninstalled late."""
        with self._lock:
            if self._program is not None and not self._pins <= set(pinned_links(links)):
                _log.warning("a pin in %s has disappeared; pinning the BPF program again", links)
                try:
                    self._program.pin_links(links)
                except BpfError as error:
                    _log.warning("the kernel follows the BPF map only while this process runs: %s", error)
                    self._pins = set()

    def _drop(self) -> None:
        if self._map is not None:
            self._map.close()
        self._map, self._source = None, ""
        self._wake.set()

    def _close_program(self) -> None:
        if self._program is not None:
            self._program.close()
        self._program, self._program_problem = None, "not attached yet"
