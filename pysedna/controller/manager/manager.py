"""The manager: runs controllers and other runnables on one client and one set of caches.

This module has the methods that add controllers and runnables. `lifecycle` starts and stops them, `watched` finds their
informers, and `declarations` collects webhooks, conversions and permissions.
"""

from __future__ import annotations

import inspect
import threading
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, Annotated, Any, TypedDict, TypeVar, Unpack, overload

from informers import Client, Event, Kind, Object, ObjectKey, ReflectorConfig, SharedInformerFactory, kind_of
from informers.metrics import PrometheusInformerMetrics
from informers.objects import Namespaces, as_key
from informers.record import EventRecord, EventRecorder
from informers.support import checked
from leaderelection import NotLeading
from pysedna.controller.children.owned import check_owns
from pysedna.controller.children.tracking import Adopt
from pysedna.controller.context import Context
from pysedna.controller.errors import DuplicateName, ManagerStopped
from pysedna.controller.function import KeyReconciler, Reconcile, ReconcileResult, reconcile_function
from pysedna.controller.loop.controller import Controller
from pysedna.controller.loop.metrics import CollectorRegistry, ControllerMetrics
from pysedna.controller.loop.predicates import Predicate
from pysedna.controller.loop.processor import Handler
from pysedna.controller.loop.runtime import Lifespan, value_of
from pysedna.controller.loop.watches import CacheOptions, Owns, Watch, own_key
from pysedna.controller.manager.catch_up import WhenCurrent
from pysedna.controller.manager.declarations import Declarations
from pysedna.controller.manager.election import LeaderElection
from pysedna.controller.manager.health import Check, Page
from pysedna.controller.manager.lifecycle import Lifecycle
from pysedna.controller.manager.runnables import Runnable
from pysedna.controller.manager.watched import WatchedKinds
from pysedna.controller.rbac.declarations import controller_permits, election_permits
from pysedna.controller.reconciler.reconciler import ObjectReconciler
from pysedna.controller.reconciler.spec import ReconcilerSpec, default_name
from pysedna.controller.reconciler.verdicts import Verdicts
from pysedna.controller.tasks import ObjectTasks, TaskContext
from workqueue import Clock, MonotonicClock, RateLimiter, WorkQueue
from workqueue.arguments import Rule, rule_for
from workqueue.clock import validate_delay
from workqueue.metrics import PrometheusQueueMetrics

if TYPE_CHECKING:
    from leaderelection import Leadership

T = TypeVar("T")

_ASYNC_WORKERS = 16
_LIFESPAN = Rule("a function of (manager) with @contextmanager or @asynccontextmanager", rule_for(Lifespan).accepts)


class WorkerOptions(TypedDict, total=False):
    """The keywords of `Manager.controller` that say when and where keys are reconciled."""

    workers: int | None
    timeout: float | None
    rate_limiter: RateLimiter[ObjectKey] | None
    min_interval: float
    event_delay: Callable[[ObjectKey, Event], float] | None
    needs_leadership: bool


class ReconcilerOptions(WorkerOptions, total=False):
    """The keywords of `Manager.reconciler` whose types do not depend on the kind."""

    manages: Callable[[Object], bool] | None
    owns: Sequence[Kind | Owns]
    name: str | None
    adopt: Adopt
    former_finalizers: Sequence[str]
    report_status: bool
    forget: Callable[[ObjectKey], None] | None
    while_paused: Callable[[Any, Context], ReconcileResult] | None
    watches: Sequence[Watch]
    predicates: Sequence[Predicate]
    cache: CacheOptions | None


class Manager(Declarations):
    """Runs controllers and other runnables on one client and one set of caches, like controller-runtime's manager.

    They may be added before `run` or while it runs.

    >>> import threading
    >>> from pysedna.testing import FakeClient
    >>> client = FakeClient({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a", "namespace": "default"}})
    >>> manager, stop = Manager(client, name="example", http=None), threading.Event()
    >>> def reconcile(key, context):
    ...     print("reconciling", key)
    ...     stop.set()
    >>> controller = manager.controller("secrets", ("v1", "Secret"), reconcile)
    >>> manager.run(stop)
    reconciling default/a

    :param client: used for all requests; the manager does not close it
    :param name: labels logs and threads
    :param namespaces: the namespaces to cache; None means all. Cluster-scoped kinds are not affected
    :param leader_election: without it, the manager acts at once. With `LeaderElection.sharded`, all replicas work
    :param http: "host:port" for /healthz, /readyz and /metrics; port 0 picks a free one, None disables them
    :param graceful_timeout: seconds to wait for runnables on shutdown; 0 does not wait, a negative number has no limit
    :param resync: seconds after which an object is reconciled again if nothing has happened to it, give or take 10%; 0
        for never. It is a safety net, like ``SyncPeriod`` of controller-runtime; to poll, return a ``requeue_after``
    :param registry: for Prometheus metrics, by default a new one; two managers cannot share one
    :param reflector_config: how the caches list, watch and retry
    :param clock: for queues and the deadlines of reconciles; monotonic time by default
    :raises ValueError: `name` is empty, `http` is not an address, or `resync` is negative
    """

    @checked
    def __init__(
        self,
        client: Client,
        *,
        name: str,
        namespaces: Namespaces = None,
        leader_election: LeaderElection | None = None,
        http: str | None = "127.0.0.1:0",
        graceful_timeout: float = 30.0,
        resync: float = 36_000.0,
        registry: CollectorRegistry | None = None,
        reflector_config: ReflectorConfig | None = None,
        clock: Clock | None = None,
    ) -> None:
        validate_delay(resync, "resync")
        if not name:
            raise ValueError('name: expected a name such as "shop", got ""')
        super().__init__(name, namespaces)
        self.client = client
        self.registry = registry if registry is not None else CollectorRegistry()
        self.informers = SharedInformerFactory(
            client,
            namespace=self.namespaces,
            metrics=PrometheusInformerMetrics(registry=self.registry),
            reflector_config=reflector_config,
        )
        self._clock = clock if clock is not None else MonotonicClock()
        self._resync = resync
        self._controllers: dict[str, Controller] = {}
        self._watched = WatchedKinds(client, self.informers, self.namespaces)
        self._verdicts = Verdicts()
        self._lifecycle = Lifecycle(
            self,
            name,
            client,
            self.informers,
            self.controllers,
            leader_election=leader_election,
            http=http,
            graceful_timeout=graceful_timeout,
            registry=self.registry,
            clock=self._clock,
        )
        self._campaign = self._lifecycle.campaign
        self.runtime = self._lifecycle.runtime  # for the webhook server and the test tools
        if leader_election is not None:
            lease = as_key(leader_election.lock)
            self._permits.append(lambda resources: election_permits(lease, sharded=leader_election.sharded))
        self._metrics = ControllerMetrics(self.registry)
        self._queue_metrics = PrometheusQueueMetrics(registry=self.registry, labels=("name", "controller"))

    @property
    def http_address(self) -> str | None:
        """`host:port` of the health endpoints while they are served, otherwise None."""
        return self._lifecycle.http.address if self._lifecycle.http is not None else None

    @property
    def clock(self) -> Clock:
        """The clock of the manager's queues, for reconciles that depend on elapsed time."""
        return self._clock

    @overload
    def reconciler(
        self,
        kind: type[T],
        reconcile: Callable[[T, Context], ReconcileResult],
        *,
        finalize: Callable[[T, Context], ReconcileResult] | None = None,
        **options: Unpack[ReconcilerOptions],
    ) -> Controller: ...
    @overload
    def reconciler(
        self,
        kind: tuple[str, str],
        reconcile: Callable[[dict[str, Any], Context], ReconcileResult],
        *,
        finalize: Callable[[dict[str, Any], Context], ReconcileResult] | None = None,
        **options: Unpack[ReconcilerOptions],
    ) -> Controller: ...
    @checked
    def reconciler(
        self,
        kind: Kind,
        reconcile: Callable[[Any, Context], ReconcileResult],
        *,
        finalize: Callable[[Any, Context], ReconcileResult] | None = None,
        manages: Callable[[Object], bool] | None = None,
        owns: Sequence[Kind | Owns] = (),
        name: str | None = None,
        adopt: Adopt = False,
        former_finalizers: Sequence[str] = (),
        report_status: bool = True,
        forget: Callable[[ObjectKey], None] | None = None,
        while_paused: Callable[[Any, Context], ReconcileResult] | None = None,
        watches: Sequence[Watch] = (),
        predicates: Sequence[Predicate] = (),
        cache: CacheOptions | None = None,
        **options: Unpack[WorkerOptions],
    ) -> Controller:
        """Add a controller that calls ``reconcile(obj, context)`` with a copy of each object that is not being deleted.

        What the function changes in the status is stored afterwards; other changes are not. An exception is recorded
        as a Warning event. The status of a custom kind also gets observedGeneration and the condition Ready, which
        reports an exception, or else follows the children unless the function sets it. The function may be `async`,
        and returns and raises as a `Reconciler` does.

        :param kind: a model class; or (api_version, kind), for which the functions get dicts
        :param reconcile: brings the world into the state that the object asks for, see `Context.apply_children`
        :param finalize: called instead when the object is being deleted. A finalizer keeps the object until this has
            returned without a ``requeue_after``. It may be called again, and also if `reconcile` has never succeeded.
            Every object of the kind gets the finalizer, unless you pass `manages`
        :param manages: returns whether an object has opted in, judging by its labels or annotations. Others are left
            alone. If one opts out, `finalize` is called, and its children are pruned. See docs/howto/opt-in.md
        :param owns: the kinds of the children, or `Owns`. Only the children of this controller are cached
        :param name: also names the field manager, the finalizer and the children's label, so keep it stable. By
            default the manager's name, the kind and its group, such as "shop.app.example.com"
        :param adopt: take over from an earlier operator or Helm. An object without another owner becomes a child when
            it is desired, and one with a reference to the owner is a child already. All objects of `owns` are cached
            then. "controlled" takes only the objects whose controller reference names the owner
        :param former_finalizers: those of an earlier operator, which count as that of this reconciler
        :param report_status: False adds nothing to the status, if it belongs to another program or has its own rules
        :param forget: called instead of `reconcile` with the key of an object that is gone, has left the cache or
            moves to another replica, to drop what this process holds for it. It needs no finalizer, and may be called
            for a key that never existed
        :param while_paused: called instead of `reconcile` while the object `is_paused`, to say so in a status that has
            its own rules. It should change nothing else
        :param watches: as for `controller`
        :param predicates: as for `controller`
        :param cache: as for `controller`
        :param options: the other keywords of `controller`, such as ``workers`` and ``timeout``
        :raises DuplicateName: another controller has this name
        :raises ManagerStopped: the manager is stopping or has stopped
        :raises ValueError: `name` is not a label value, or `owns` has a kind twice
        """
        own, owned = _own_watch(kind, predicates, cache), check_owns(_as_owns(owns))
        name = name or default_name(kind, self.name)
        options["workers"] = _workers(options.get("workers"), reconcile)
        spec = ReconcilerSpec(
            name,
            kind,
            reconcile,
            finalize,
            owned,
            adopt,
            former_finalizers,
            report_status,
            forget,
            while_paused,
            manages,
        )
        with self._adding(name, options) as queue:
            handler = ObjectReconciler(
                spec, own, queue=queue, cache_of=self._watched.cache, clock=self._clock, verdicts=self._verdicts
            )
            controller = self._add_controller(name, handler, queue, [*handler.watches, *watches], owned, options)
        # A standby has the same objects in its cache. It reports 0, so that the sum over all replicas is right.
        is_leader_only = self._lifecycle.controller_group(controller.needs_leadership) is self._lifecycle.leaders
        is_active = self.is_leader if is_leader_only else lambda: True
        is_ours = self._lifecycle.key_filter(controller.needs_leadership)
        self._metrics.register_paused(name, lambda: handler.count_paused(is_ours) if is_active() else 0)
        self._permits.append(partial(spec.permits, own))
        return controller

    @checked
    def controller(
        self,
        name: str,
        kind: Kind,
        reconcile: Reconcile,
        *,
        owns: Sequence[Kind | Owns] = (),
        watches: Sequence[Watch] = (),
        predicates: Sequence[Predicate] = (),
        cache: CacheOptions | None = None,
        **options: Unpack[WorkerOptions],
    ) -> Controller:
        """Add a controller. Its workers start when its caches have synced and the election is won.

        :param name: labels logs, metrics and threads
        :param kind: the model class or (api_version, kind) of the objects to reconcile
        :param reconcile: a function of (key, context), see `Reconciler`. If it is `async`, it runs on the manager's one
            event loop: use `context.async_client`, and `asyncio.to_thread` for other blocking calls
        :param owns: kinds of children, or `Owns`; their events reconcile the controlling owner if it is of `kind`
        :param watches: further kinds, each with its own mapping to keys
        :param predicates: filter the events of `kind` itself
        :param cache: which objects of `kind` are cached, and so reconciled
        :param options: the following keywords
        :param workers: how many keys are reconciled at once; by default 1, and 16 for an ``async def`` function
        :param timeout: seconds that a reconcile may take; cooperative, see `Context.check`
        :param rate_limiter: the backoff of failed keys; by default from 5 ms to 1000 s
        :param min_interval: the least seconds between two reconciles of an object, however often it changes or fails
        :param event_delay: returns the seconds that a key may wait after an event, so that one reconcile handles
            several events; the earliest time counts. It runs in the event handler, so it must be fast
        :param needs_leadership: False runs it on every replica, for all keys even if the manager is sharded
        :raises DuplicateName: another controller has this name
        :raises ManagerStopped: the manager is stopping or has stopped
        """
        function = reconcile_function(reconcile)
        options["workers"] = _workers(options.get("workers"), function)
        own, owned = _own_watch(kind, predicates, cache), _as_owns(owns)
        with self._adding(name, options) as queue:
            sources = [own, *(self._watched.watch_children(child, kind) for child in owned), *watches]
            handler = KeyReconciler(function)
            return self._add_controller(name, handler, queue, sources, owned, options)

    @overload
    def task(
        self, kind: type[T], function: Callable[[T, TaskContext], object], *, cache: CacheOptions | None = None
    ) -> None: ...
    @overload
    def task(
        self,
        kind: tuple[str, str],
        function: Callable[[dict[str, Any], TaskContext], object],
        *,
        cache: CacheOptions | None = None,
    ) -> None: ...
    @checked
    def task(
        self,
        kind: Kind,
        function: Callable[[Any, TaskContext], object | Awaitable[object]],
        *,
        cache: CacheOptions | None = None,
    ) -> None:
        """Keep ``function(obj, context)`` running for each object, on one replica, like a daemon of kopf.

        It is stopped when the object is paused, is being deleted or leaves the cache, and when the manager stops or
        loses the lease. That needs no finalizer. After a change outside the metadata and the status, it is restarted.
        If the manager is sharded, the task moves with its object, and ends before it starts on the other replica.
        An `async` function is cancelled; a plain one has a thread, and must return when `context.stop` is set.

        After an exception it starts again in 1 s, 2 s and so on up to five minutes, or after the delay of a
        `TemporaryError`. If it returns or raises `TerminalError`, it waits for such a change or a new leader.

        :param kind: a model class; or (api_version, kind), for which the function gets dicts
        :param function: gets a copy of the object, whose changes are not stored. See `TaskContext.enqueue`
        :param cache: which objects of `kind` get a task
        :raises DuplicateName: the kind already has a task with a function of this name
        :raises ManagerStopped: the manager is stopping or has stopped
        """
        own = _own_watch(kind, (), cache)
        named = function.func if isinstance(function, partial) else function
        name = f"{default_name(kind, self.name)}/{getattr(named, '__name__', type(named).__name__)}"

        def reconcile(key: ObjectKey) -> None:
            for controller in self.controllers():
                is_task = isinstance(controller.reconciler, ObjectTasks)
                # If a cache lacks the object only because it is behind, the object's own event will queue the key.
                if controller.kind == kind_of(kind) and not is_task and controller.cache.has(key):
                    controller.enqueue(key)

        with self._adding(name, {}) as queue:
            tasks = ObjectTasks(name, function, self._watched.cache(own), queue, self.runtime, reconcile)
            self._add_controller(name, tasks, queue, [own], [], {})
            self._lifecycle.controller_group().add(tasks)

    @checked
    def lifespan(self, function: Annotated[Lifespan[Any], _LIFESPAN]) -> None:
        """Add something to start up and clean up, such as a pool of connections, like the lifespan of Starlette.

        `run` enters the lifespans in order on every replica, before anything else starts, and leaves them last. After
        the loss of the lease it does not wait for that. An async one runs on the event loop of the reconciles. If one
        raises, the manager stops. Generating manifests does not run them.

        :param function: takes the manager and returns a context manager, plain or async. To get its value, pass the
            same function to `Context.state`, `AdmissionRequest.state` or `state`
        :raises DuplicateName: it has been added before
        :raises ManagerStopped: the manager has been started
        :raises TypeError: it is a generator or coroutine function without a decorator of `contextlib`
        """
        self._lifecycle.add_lifespan(function)

    def state(self, lifespan: Lifespan[T]) -> T:
        """Return the value of a lifespan, for a later lifespan or a runnable.

        :param lifespan: the function that was passed to `lifespan`
        :raises ControllerError: it is not open
        """
        return value_of(self.runtime.values, lifespan)

    @contextmanager
    def _adding(self, name: str, options: WorkerOptions) -> Iterator[WorkQueue[ObjectKey]]:
        """Yield the queue for a new controller. The block adds the controller, which is started afterwards."""
        group = self._lifecycle.controller_group(options.get("needs_leadership", True))
        if group.stop.is_set():
            raise ManagerStopped(f"cannot add controller {name!r}: manager {self.name!r} is stopping")
        with self._lock, self._lifecycle.adding_informers():
            if name in self._controllers:
                raise DuplicateName(f"manager {self.name!r} already has a controller named {name!r}")
            limiter = options.get("rate_limiter")
            yield WorkQueue(name, rate_limiter=limiter, clock=self._clock, metrics=self._queue_metrics)
        group.add(self._controllers[name])

    def _add_controller(
        self,
        name: str,
        handler: Handler,
        queue: WorkQueue[ObjectKey],
        watches: list[Watch],
        owns: list[Owns],
        options: WorkerOptions,
    ) -> Controller:
        own, *others = watches
        keywords: dict[str, Any] = {option: value for option, value in options.items() if option != "rate_limiter"}
        needs_leadership = options.get("needs_leadership", True)
        self._controllers[name] = Controller(
            name,
            handler,
            [(self._watched.bind(watch, own), self._watched.informer(watch)) for watch in watches],
            client=self.client,
            queue=queue,
            clock=self._clock,
            gate=self._lifecycle.gate(needs_leadership),
            is_ours=self._lifecycle.key_filter(needs_leadership),
            metrics=self._metrics,
            runtime=self.runtime,
            recorder=self.recorder(name),
            resync=self._resync,
            selected_only=isinstance(handler, KeyReconciler),
            run_all=self._lifecycle.requests.run_all,
            **keywords,
        )
        self.runtime.threads += options.get("workers") or 1
        self._permits.append(partial(controller_permits, own, others, owns))
        return self._controllers[name]

    @checked
    def recorder(self, component: str) -> EventRecorder:
        """Return a recorder of Kubernetes events. They are written while the manager runs.

        :param component: their source, which `kubectl describe` shows under "From"
        """
        return self._lifecycle.events.recorder(component)

    @checked
    def add(self, runnable: Runnable, *, needs_leadership: bool = True, needs_caches: bool = True) -> None:
        """Add a background task that starts when all caches have synced, and stops with the manager.

        :param runnable: gets a thread of its own; if it raises, the manager stops
        :param needs_leadership: False runs it on every replica
        :param needs_caches: False does not wait for all caches, so that one missing CRD does not hold it back. Ask
            `SharedInformer.is_current` then: a cache of a new leader may be older than its election
        :raises ManagerStopped: the manager is stopping or has stopped
        """
        group = self._lifecycle.leaders if needs_leadership else self._lifecycle.others
        # Runnables do not declare which caches they read, so they wait for all.
        group.add(WhenCurrent(runnable, self._lifecycle.required_informers) if needs_caches else runnable)

    @checked
    def add_health_check(self, name: str, check: Check) -> None:
        """Add a check to /healthz, the endpoint for a liveness probe.

        :param name: also serves it as /healthz/<name>; replaces a check of the same name
        :param check: fails by raising; called on an HTTP thread, and must not block for long
        """
        checks = self._lifecycle.checks
        checks["healthz"] = {**checks["healthz"], name: check}

    @checked
    def add_ready_check(self, name: str, check: Check) -> None:
        """Add a check to /readyz, the endpoint for a readiness probe.

        :param name: also serves it as /readyz/<name>; replaces a check of the same name
        :param check: fails by raising; called on an HTTP thread, and must not block for long
        """
        checks = self._lifecycle.checks
        checks["readyz"] = {**checks["readyz"], name: check}

    @checked
    def add_page(self, path: str, page: Page) -> None:
        """Serve `page` under `path`, beside /healthz, on every replica and from before the caches have synced.

        :param path: begins with a slash
        :param page: takes the headers of a GET request and returns the response; called on an HTTP thread
        :raises ValueError: `path` does not begin with a slash
        """
        if not path.startswith("/"):
            raise ValueError(f"path: expected a path that begins with /, got {path!r}")
        self._lifecycle.pages[path] = page

    def controllers(self) -> list[Controller]:
        """Return the controllers added so far."""
        with self._lock:
            return [*self._controllers.values()]

    def recent_events(self) -> list[tuple[float, EventRecord]]:
        """Return the last 200 events that this manager's recorders reported, with their Unix times, oldest first."""
        return self._lifecycle.events.recent()

    @property
    def identity(self) -> str:
        """The name of this manager in the election, or `name` without one."""
        return self.name if self._campaign is None else self._campaign.identity

    def leader(self) -> tuple[str, float | None]:
        """Return the identity of the leader as last seen, without a request, and the Unix time since when it leads.

        The identity is empty if there is no leader, and this manager's own without leader election.
        """
        if self._campaign is None:
            return self.identity, None
        return self._campaign.elector.leader, self._campaign.elector.leader_since

    def is_leader(self) -> bool:
        """Return True if this manager is the leader now, or runs without leader election."""
        return self._campaign is None or self._campaign.elector.is_leader()

    @property
    def leadership(self) -> Leadership:
        """The term in which this manager leads, for `leaderelection.fenced_update`.

        Raises NotLeading before the manager was elected, and always without leader election. If the manager is
        sharded, only one replica leads: the token fences its runnables, but not the reconciles.
        """
        if self._campaign is None:
            raise NotLeading(f"manager {self.name!r} runs without leader election")
        return self._campaign.leadership

    @checked
    def run(self, stop: threading.Event | None = None) -> None:
        """Start everything, run until `stop` is set, then stop everything. Blocks; call it only once.

        If the API server is unreachable, it waits for its caches: it logs the reason, and /readyz fails. Errors are
        raised after everything was asked to stop. After LeadershipLost and ShutdownTimeout, code of this manager may
        still be running: exit the process.

        :param stop: may be omitted in the main thread, where SIGTERM and SIGINT stop the manager too
        :raises AddressUnavailable: it cannot listen on `http`
        :raises LeadershipLost: the lease was lost; the workers were not waited for
        :raises ManagerStopped: it has been run before
        :raises RunnableFailed: a runnable or lifespan raised, or a new leader could update no controller's caches
        :raises ShutdownTimeout: something was still running after `graceful_timeout`
        """
        self._lifecycle.run(stop)


def _workers(given: int | None, function: object) -> int:
    if given is not None:
        return given
    return _ASYNC_WORKERS if inspect.iscoroutinefunction(function) else 1


def _own_watch(kind: Kind, predicates: Sequence[Predicate], cache: CacheOptions | None) -> Watch:
    cache = cache or CacheOptions()
    return Watch(kind, own_key, predicates, **cache.keywords())


def _as_owns(owns: Sequence[Kind | Owns]) -> list[Owns]:
    return [child if isinstance(child, Owns) else Owns(child) for child in owns]
