"""The manager: runs controllers and other runnables on one client, and starts and stops them in the right order.

Health checks are served first, and a controller starts when its own caches have synced. On the way down, the lease is
released only after the workers have finished, so that no other replica leads while they still act.
"""

from __future__ import annotations

import inspect
import logging
import threading
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import lru_cache, partial
from queue import Empty, SimpleQueue
from typing import TYPE_CHECKING, Annotated, Any, TypedDict, TypeVar, Unpack, overload

from informers import (
    Client,
    Event,
    Kind,
    Object,
    ObjectKey,
    ReflectorConfig,
    SharedInformer,
    SharedInformerFactory,
    kind_of,
)
from informers.cache import by_reason
from informers.metrics import PrometheusEventMetrics, PrometheusInformerMetrics
from informers.objects import Namespaces, as_key, as_namespace, as_namespaces
from informers.record import EventBroadcaster, EventRecord, EventRecorder
from informers.support import checked
from leaderelection import NotLeading
from leaderelection.metrics import PrometheusElectorMetrics
from pysedna.controller.children.marks import Adopt
from pysedna.controller.children.owned import check_owns
from pysedna.controller.context import Context
from pysedna.controller.errors import (
    Cancelled,
    ControllerError,
    DuplicateName,
    LeadershipLost,
    ManagerStopped,
    RunnableFailed,
    ShutdownTimeout,
)
from pysedna.controller.function import KeyReconciler, Reconcile, ReconcileResult, reconcile_function
from pysedna.controller.loop.caches import Cache
from pysedna.controller.loop.controller import Controller, Handler, KeyFilter
from pysedna.controller.loop.metrics import CollectorRegistry, ControllerMetrics
from pysedna.controller.loop.predicates import Predicate, owners
from pysedna.controller.loop.references import NamedBy
from pysedna.controller.loop.request_pool import RequestPool
from pysedna.controller.loop.runtime import Lifespan, Runtime, Values, value_of
from pysedna.controller.loop.watches import CacheOptions, Owns, Watch, every_object, own_key, to_all_keys
from pysedna.controller.manager.catch_up import CatchUpMonitor, WhenCurrent
from pysedna.controller.manager.election import Campaign, LeaderElection
from pysedna.controller.manager.health import Check, HealthServer, Page
from pysedna.controller.manager.runnables import Runnable, RunnableGroup
from pysedna.controller.manager.sharding import Sharding
from pysedna.controller.manager.signals import on_signals
from pysedna.controller.manager.switch_interval import SwitchInterval
from pysedna.controller.rbac.declarations import Permit, controller_permits, declared_permit, election_permits
from pysedna.controller.rbac.permission import Permission, without_redundant
from pysedna.controller.rbac.resources import Definition, Resources
from pysedna.controller.rbac.roles import RolePermit
from pysedna.controller.reconciler.reconciler import ObjectReconciler
from pysedna.controller.reconciler.spec import ReconcilerSpec, default_name
from pysedna.controller.reconciler.verdicts import Verdicts
from pysedna.controller.tasks import ObjectTasks, TaskContext
from pysedna.controller.webhooks.conversion import Conversion, check_addition
from pysedna.controller.webhooks.request import AdmissionRequest, Operation
from pysedna.controller.webhooks.webhook import FailurePolicy, Webhook
from workqueue import Clock, MonotonicClock, RateLimiter, WorkQueue
from workqueue.arguments import Rule, rule_for
from workqueue.clock import Deadline, validate_delay
from workqueue.fork import after_fork
from workqueue.metrics import PrometheusQueueMetrics

if TYPE_CHECKING:
    from leaderelection import Assignment, Leadership

T = TypeVar("T")
S = TypeVar("S")

_log = logging.getLogger(__name__)
_POLL = 0.05
_ASYNC_WORKERS = 16
_EXTRA_SECONDS = 2.0  # for the caches and the election to stop, beyond the graceful time
_FLUSH_SECONDS = 5.0
_LAST_EVENT_SECONDS = 0.25  # to record that the lease was lost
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


class _Stop(Exception):
    """The manager was asked to stop."""


class Manager:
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
        self.client = client
        self.name = name
        self.registry = registry if registry is not None else CollectorRegistry()
        self.namespaces = as_namespaces(namespaces, "namespaces")
        self.informers = SharedInformerFactory(
            client,
            namespace=self.namespaces,
            metrics=PrometheusInformerMetrics(registry=self.registry),
            reflector_config=reflector_config,
        )
        self._clock = clock if clock is not None else MonotonicClock()
        self._webhooks: dict[str, Webhook] = {}  # by path
        self._conversions: list[Conversion] = []
        # Functions, because permits may depend on the scope and the subresources of kinds, which come with the CRDs.
        self._permits: list[Callable[[Resources], Iterable[Permit | RolePermit]]] = []
        self._verdicts = Verdicts()
        self._requests = RequestPool(name)
        self._graceful_timeout, self._resync = graceful_timeout, resync
        self._inbox: SimpleQueue[str | BaseException] = SimpleQueue()
        self._lock = threading.Lock()
        self._controllers: dict[str, Controller] = {}
        self._transforms: list[Callable[[Object], Object]] = []
        self._begun = self._caches_started = False
        self._abandoned = threading.Event()
        self._switch_interval = SwitchInterval()
        self._runtime = Runtime(self, name, partial(self._on_failure, Runtime.name))
        self._base_runnables = RunnableGroup(name, self._on_failure)
        self._lifespan_failure: RunnableFailed | None = None  # the inbox is not read during shutdown
        self._base_runnables.add(self._runtime)
        self._others = RunnableGroup(f"{name}-others", self._on_failure)
        self._leaders = RunnableGroup(f"{name}-leaders", self._on_failure)
        self._members = RunnableGroup(f"{name}-members", self._on_failure)  # what works on a share of the keys
        self._sharding: Sharding | None = None
        self._events = EventBroadcaster(client, on_result=PrometheusEventMetrics(self.registry))
        self._campaign: Campaign | None = None
        self._monitor: CatchUpMonitor | None = None
        if leader_election is not None:
            lease = as_key(leader_election.lock)
            self._permits.append(lambda resources: election_permits(lease))
            catch_up_timeout = 2 * leader_election.config.lease_duration
            self._monitor = CatchUpMonitor(
                self._required_informers, can_work=self._can_lead, max_wait=catch_up_timeout, clock=self._clock
            )
            assignments: SimpleQueue[Assignment] = SimpleQueue()
            self._campaign = Campaign(
                leader_election,
                client,
                self._leaders,
                members=self._members,
                on_assigned=assignments.put,
                on_elected=self._catch_up,
                on_failure=self._inbox.put,
                recorder=self.recorder(name),
                metrics=PrometheusElectorMetrics(registry=self.registry),
            )
            if leader_election.sharded:
                self._sharding = Sharding(
                    assignments, self._campaign, self.controllers, catch_up=self._catch_up, registry=self.registry
                )
                self._members.add(self._sharding)
        self._metrics = ControllerMetrics(self.registry)
        self._queue_metrics = PrometheusQueueMetrics(registry=self.registry, labels=("name", "controller"))
        self._checks: dict[str, dict[str, Check]] = {
            "healthz": {"ping": _ping},
            "readyz": {"caches": self._check_caches},
        }
        if self._campaign is not None:
            self._checks["healthz"]["leader-election"] = self._campaign.elector.check
        self._pages: dict[str, Page] = {}
        self._http = HealthServer(http, self._checks, self.registry, self._pages) if http is not None else None
        after_fork(self, Manager._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    @property
    def http_address(self) -> str | None:
        """`host:port` of the health endpoints while they are served, otherwise None."""
        return self._http.address if self._http is not None else None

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
        with self._adding(name, options):
            handler = ObjectReconciler(spec, own, cache_of=self._cache, clock=self._clock, verdicts=self._verdicts)
            controller = self._add_controller(name, handler, [*handler.watches, *watches], owned, options)
            handler.attach(controller)
        # A standby has the same objects in its cache. It reports 0, so that the sum over all replicas is right.
        is_active = self.is_leader if self._group(options) is self._leaders else lambda: True
        is_ours = self._key_filter(options)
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
        with self._adding(name, options):
            sources = [own, *(self._watch_children(child, kind) for child in owned), *watches]
            handler = KeyReconciler(function)
            return self._add_controller(name, handler, sources, owned, options)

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

        with self._adding(name, {}):
            tasks = ObjectTasks(name, function, self._cache(own), self._runtime, reconcile)
            tasks.enqueue = self._add_controller(name, tasks, [own], [], {}).enqueue
            self._group({}).add(tasks)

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
        with self._lock:
            if self._begun:
                raise ManagerStopped(f"cannot add a lifespan: manager {self.name!r} has been started")
            if function in self._runtime.lifespans:
                raise DuplicateName(f"manager {self.name!r} already has the lifespan {function!r}")
            self._runtime.lifespans.append(function)

    def state(self, lifespan: Lifespan[T]) -> T:
        """Return the value of a lifespan, for a later lifespan or a runnable.

        :param lifespan: the function that was passed to `lifespan`
        :raises ControllerError: it is not open
        """
        return value_of(self._runtime.values, lifespan)

    @contextmanager
    def _adding(self, name: str, options: WorkerOptions) -> Iterator[None]:
        """Raise unless a controller of this name can be added. The block adds it, and it is started afterwards."""
        group = self._group(options)
        if group.stop.is_set():
            raise ManagerStopped(f"cannot add controller {name!r}: manager {self.name!r} is stopping")
        with self._lock:
            if name in self._controllers:
                raise DuplicateName(f"manager {self.name!r} already has a controller named {name!r}")
            yield
            if self._caches_started:
                self.informers.start()
        group.add(self._controllers[name])

    def _group(self, options: WorkerOptions) -> RunnableGroup:
        """Return the group that runs a controller with these options."""
        if not options.get("needs_leadership", True):
            return self._others
        return self._leaders if self._sharding is None else self._members

    def _key_filter(self, options: WorkerOptions) -> KeyFilter:
        if self._sharding is not None and self._group(options) is self._members:
            return self._sharding.has
        return lambda key: True

    def _add_controller(
        self, name: str, handler: Handler, watches: list[Watch], owns: list[Owns], options: WorkerOptions
    ) -> Controller:
        own, *others = watches
        keywords: dict[str, Any] = {**options}
        limiter = keywords.pop("rate_limiter", None)
        self._controllers[name] = Controller(
            name,
            handler,
            [(self._bind(watch, own), self._informer(watch)) for watch in watches],
            client=self.client,
            queue=WorkQueue(name, rate_limiter=limiter, clock=self._clock, metrics=self._queue_metrics),
            clock=self._clock,
            gate=self._leader_gate if options.get("needs_leadership", True) else self._gate,
            is_ours=self._key_filter(options),
            metrics=self._metrics,
            runtime=self._runtime,
            recorder=self.recorder(name),
            resync=self._resync,
            selected_only=isinstance(handler, KeyReconciler),
            run_all=self._requests.run_all,
            **keywords,
        )
        self._runtime.threads += self._controllers[name].status().workers
        self._permits.append(partial(controller_permits, own, others, owns))
        return self._controllers[name]

    @overload
    def webhook(
        self,
        kind: type[T],
        *,
        default: Callable[[T, AdmissionRequest[T]], None] | None = None,
        validate: Callable[[T, AdmissionRequest[T]], None] | None = None,
        operations: Sequence[Operation] = ("CREATE", "UPDATE"),
        failure_policy: FailurePolicy = "Fail",
    ) -> None: ...
    @overload
    def webhook(
        self,
        kind: tuple[str, str],
        *,
        default: Callable[[dict[str, Any], AdmissionRequest[dict[str, Any]]], None] | None = None,
        validate: Callable[[dict[str, Any], AdmissionRequest[dict[str, Any]]], None] | None = None,
        operations: Sequence[Operation] = ("CREATE", "UPDATE"),
        failure_policy: FailurePolicy = "Fail",
    ) -> None: ...
    @checked
    def webhook(
        self,
        kind: Kind,
        *,
        default: Callable[[Any, AdmissionRequest[Any]], None] | None = None,
        validate: Callable[[Any, AdmissionRequest[Any]], None] | None = None,
        operations: Sequence[Operation] = ("CREATE", "UPDATE"),
        failure_policy: FailurePolicy = "Fail",
    ) -> None:
        """Declare admission webhooks: functions of (object, request) that the API server calls before it stores a kind.

        `pysedna run` serves them on every replica; in a program of your own, call `pysedna.admission.serve_webhooks`.
        They run on several threads at once, may be called repeatedly for one write, and must have no side effects. An
        exception denies the request. They are not called for subresources such as status and scale, nor for an update
        that only removes finalizers from an object that is being deleted.

        :param kind: a model class; or (api_version, kind), for which the functions get dicts
        :param default: changes the object in place. Only its changes are stored: fields that the class lacks are kept,
            and the defaults of the class are not added
        :param validate: calls `AdmissionRequest.deny` for each problem. It sees the object after all defaults
        :param operations: when the functions are called. For "DELETE", `validate` gets the stored object
        :param failure_policy: whether writes fail ("Fail") or pass ("Ignore") while no replica can be reached
        :raises DuplicateName: the kind already has such a function
        :raises TypeError: there is no function, or one is `async` or does not take two arguments
        :raises ValueError: `operations` is empty, or `default` is combined with "DELETE"
        """
        functions = [(function, mutating) for function, mutating in ((default, True), (validate, False)) if function]
        if not functions:
            raise TypeError("webhook: expected default=, validate= or both")
        added = [Webhook(kind, function, mutating, operations, failure_policy) for function, mutating in functions]
        with self._lock:
            if taken := [webhook.path for webhook in added if webhook.path in self._webhooks]:
                raise DuplicateName(f"manager {self.name!r} already has a webhook at {taken[0]}")
            self._webhooks |= {webhook.path: webhook for webhook in added}

    def webhooks(self) -> list[Webhook]:
        """Return the webhooks declared so far, one per function."""
        return [*self._webhooks.values()]

    @checked
    def permit(
        self,
        kind: Kind | object,
        *verbs: str,
        subresource: str = "",
        names: Sequence[str] = (),
        namespace: str | None = None,
    ) -> None:
        """Declare requests that your own code sends, so that `permissions` includes them. This grants nothing.

        It is the counterpart of a ``+kubebuilder:rbac`` marker.

        Kubernetes lets a controller grant only what it holds. So pass each Role or ClusterRole that yours creates, as a
        dict or a model and without verbs: its rules are added as they are. A RoleBinding or ClusterRoleBinding adds
        "bind" on the role that it names. A ClusterRole with an ``aggregationRule`` adds "escalate" and "bind" on its
        name, with which the controller could give itself any permission.

        :param kind: a model class, or (api_version, kind); or a role or a binding
        :param verbs: those of RBAC, such as "get". `Resource.replace` needs "update"; `Resource.apply` needs "patch",
            and "create" for a new object
        :param subresource: such as "status", "scale" or "log"
        :param names: only the objects with these names. RBAC does not know the name in a `Resource.create`
        :param namespace: by default that of the role or binding, or else those of the manager; `ALL_NAMESPACES` for
            all. Ignored for a cluster-scoped kind
        :raises ValueError: a kind has no verb or an unknown one, or a role or binding is invalid
        """
        as_namespace(namespace)
        permit = declared_permit(kind, verbs, namespace, subresource, names)
        self._permits.append(lambda resources: [permit])

    @checked
    def permissions(self, crds: Iterable[Definition] = ()) -> list[Permission]:
        """Return what the controllers, leader election and `permit` need, sorted. Sends no request.

        `rbac_manifests` turns the result into roles and bindings.

        :param crds: the CustomResourceDefinitions of custom kinds, or their `informers.ResourceInfo`. A custom kind
            that is not among them is taken to be namespaced, with the regular English plural as its resource name
        """
        resources = Resources(crds)
        permits = [permit for declared in self._permits for permit in declared(resources)]
        return without_redundant(each for permit in permits for each in permit.permissions(resources, self.namespaces))

    @checked
    def conversion(self, hub: type[T], spoke: type[S], *, to_hub: Callable[[S], T], from_hub: Callable[[T], S]) -> None:
        """Declare how objects convert between two versions of a kind. `pysedna run` serves the conversion webhook.

        A function gets its own copy of an object, and returns the other class with the `spec` filled in. The metadata
        is carried over, and so is the status if both versions have the same schema for it. To keep a value that the
        other version has no field for, add it to the annotations of the argument, and pop it on the way back.

        The functions run on every replica, on several threads, before the caches have synced. They must not make
        requests. If one raises, the request to the API server fails. See `pysedna.testing.assert_round_trips`.

        :param hub: the class of the version that all others convert to and from, usually the stored one
        :param spoke: the class of another version; call this method once for each
        :param to_hub: returns a `hub` for a `spoke`
        :param from_hub: returns a `spoke` for a `hub`
        :raises ValueError: the classes are not two versions of one kind, the kind already has another hub, or the
            spoke already has a conversion
        """
        conversion = Conversion(hub, spoke, to_hub=to_hub, from_hub=from_hub)
        with self._lock:
            check_addition(self._conversions, conversion)
            self._conversions.append(conversion)

    def conversions(self) -> list[Conversion]:
        """Return the conversions declared so far."""
        return [*self._conversions]

    @checked
    def recorder(self, component: str) -> EventRecorder:
        """Return a recorder of Kubernetes events. They are written while the manager runs.

        :param component: their source, which `kubectl describe` shows under "From"
        """
        return self._events.recorder(component)

    @checked
    def add(self, runnable: Runnable, *, needs_leadership: bool = True, needs_caches: bool = True) -> None:
        """Add a background task that starts when all caches have synced, and stops with the manager.

        :param runnable: gets a thread of its own; if it raises, the manager stops
        :param needs_leadership: False runs it on every replica
        :param needs_caches: False does not wait for all caches, so that one missing CRD does not hold it back. Ask
            `SharedInformer.is_current` then: a cache of a new leader may be older than its election
        :raises ManagerStopped: the manager is stopping or has stopped
        """
        group = self._leaders if needs_leadership else self._others
        # Runnables do not declare which caches they read, so they wait for all.
        group.add(WhenCurrent(runnable, self._required_informers) if needs_caches else runnable)

    @checked
    def add_health_check(self, name: str, check: Check) -> None:
        """Add a check to /healthz, the endpoint for a liveness probe.

        :param name: also serves it as /healthz/<name>; replaces a check of the same name
        :param check: fails by raising; called on an HTTP thread, and must not block for long
        """
        self._checks["healthz"] = {**self._checks["healthz"], name: check}

    @checked
    def add_ready_check(self, name: str, check: Check) -> None:
        """Add a check to /readyz, the endpoint for a readiness probe.

        :param name: also serves it as /readyz/<name>; replaces a check of the same name
        :param check: fails by raising; called on an HTTP thread, and must not block for long
        """
        self._checks["readyz"] = {**self._checks["readyz"], name: check}

    @checked
    def add_page(self, path: str, page: Page) -> None:
        """Serve `page` under `path`, beside /healthz, on every replica and from before the caches have synced.

        :param path: begins with a slash
        :param page: takes the headers of a GET request and returns the response; called on an HTTP thread
        :raises ValueError: `path` does not begin with a slash
        """
        if not path.startswith("/"):
            raise ValueError(f"path: expected a path that begins with /, got {path!r}")
        self._pages[path] = page

    def controllers(self) -> list[Controller]:
        """Return the controllers added so far."""
        with self._lock:
            return [*self._controllers.values()]

    def recent_events(self) -> list[tuple[float, EventRecord]]:
        """Return the last 200 events that this manager's recorders reported, with their Unix times, oldest first."""
        return self._events.recent()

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

        In the main thread, it lowers `sys.setswitchinterval` while another thread computes, so that the caches keep up.
        It leaves an interval other than Python's default alone.

        :param stop: may be omitted in the main thread, where SIGTERM and SIGINT stop the manager too
        :raises AddressUnavailable: it cannot listen on `http`
        :raises LeadershipLost: the lease was lost; the workers were not waited for
        :raises ManagerStopped: it has been run before
        :raises RunnableFailed: a runnable or lifespan raised, or a new leader could update no controller's caches
        :raises ShutdownTimeout: something was still running after `graceful_timeout`
        """
        with self._lock:
            if self._begun:
                raise ManagerStopped(f"manager {self.name!r} has already been run")
            self._begun = True
        failure: BaseException | None = None
        with on_signals(self._inbox.put), self._switch_interval:
            try:
                self._start(stop)
                address = self.http_address
                _log.info("manager %s is running%s", self.name, f", see http://{address}/readyz" if address else "")
                while True:
                    self._pause(stop, 0.1)
            except _Stop:
                _log.info("manager %s is stopping", self.name)
            except BaseException as error:  # noqa: BLE001 - raised again below, when everything has stopped
                failure = error
            stuck = self._shut_down(wait=not isinstance(failure, LeadershipLost))
        if (failure := failure or self._lifespan_failure) is not None:
            if stuck:
                failure.add_note(f"still running: {', '.join(stuck)}")
            raise failure
        if stuck:
            raise ShutdownTimeout(stuck, self._graceful_timeout)
        _log.info("manager %s has stopped", self.name)

    # Starting

    def _start(self, stop: threading.Event | None) -> None:
        self._pause(stop, 0.0)
        if self._http is not None:
            self._http.start()
        self._events.start()
        self._base_runnables.start()
        while not self._runtime.is_open.wait(_POLL):
            self._pause(stop, 0.0)
        with self._lock:
            self._caches_started = True
            self.informers.start()
        self._others.start()
        # A replica on which no controller can work must not take the lease.
        self._wait_for_caches(stop, or_until=self._can_lead)
        self._pause(stop, 0.0)
        if self._campaign is None:
            self._leaders.start()
        else:
            self._campaign.start()  # starts the leaders when it has won
        self._wait_for_caches(stop)

    def _catch_up(self) -> None:
        self.client.drop_idle_connections()  # if the watches have gone silent, these probably have too
        self.informers.catch_up()
        if self._monitor is not None:
            with suppress(ManagerStopped):
                self._group({}).add(self._monitor)

    def _can_lead(self) -> bool:
        return any(controller.needs_leadership and controller.is_ready() for controller in self.controllers())

    def _wait_for_caches(self, stop: threading.Event | None, or_until: Callable[[], bool] = lambda: False) -> None:
        next_warning, interval = time.monotonic() + 1.0, 0.005
        while text := _describe_unsynced(self._required_informers()):
            if or_until():
                return
            if time.monotonic() >= next_warning:
                _log.warning("manager %s is waiting for caches to sync: %s", self.name, text)
                next_warning, interval = time.monotonic() + 10.0, _POLL
            self._pause(stop, interval)

    def _required_informers(self) -> list[SharedInformer]:
        """Return all informers but those of kinds that are not served, and optional for each of their controllers."""
        caches = [cache for controller in self.controllers() for cache in controller.caches]
        absent = {cache.informer for cache in caches if cache.is_absent()}
        absent -= {cache.informer for cache in caches if not cache.options.optional}
        return [informer for informer in self.informers.informers() if informer not in absent]

    def _check_caches(self) -> str | None:
        if not self._caches_started:
            raise ControllerError("the caches have not been started")
        informers, required = self.informers.informers(), self._required_informers()
        if text := _describe_unsynced(required):
            raise ControllerError(text)
        # A cache that has synced but can no longer be updated may be stale.
        statuses = [informer.status() for informer in required]
        if text := by_reason((status.name, status.last_error) for status in statuses if status.last_error):
            raise ControllerError(text)
        if self._monitor is not None:
            self._monitor.check()
        absent = [informer.name for informer in informers if informer not in required]
        return f"optional and not served: {', '.join(absent)}" if absent else None

    def _pause(self, stop: threading.Event | None, seconds: float) -> None:
        """Wait for `seconds`. Raises _Stop if the manager was asked to stop, or the error that ends it."""
        try:
            message = self._inbox.get(block=seconds > 0, timeout=seconds or None)
        except Empty:
            if stop is not None and stop.is_set():
                raise _Stop from None
            if seconds >= _POLL:  # not during the first second, when the caches keep the interpreter busy
                self._switch_interval.adjust(time.monotonic())
            return
        if isinstance(message, BaseException):
            raise message
        _log.info("manager %s received %s", self.name, message)
        raise _Stop

    # Stopping

    def _shut_down(self, *, wait: bool) -> list[str]:
        seconds = self._graceful_timeout if wait else 0.0
        deadline = Deadline(None if seconds < 0 else seconds)
        if self._campaign is not None:
            self._campaign.close()
        stuck: list[str] = []
        for group in (self._others, self._members, self._leaders):
            group.request_stop()
            stuck += group.join(deadline.left())
        self._abandoned.set()  # for the reconciles that are still running
        self._requests.close(wait=not stuck)
        # The other parts stop within a second, so they get a little time even if none is left.
        extra = _EXTRA_SECONDS if wait else 0.0
        self.informers.stop(extra)
        if self._http is not None:
            self._http.stop()
        if self._campaign is not None:
            left = deadline.left()
            self._campaign.cancel(None if left is None else left + extra)
        if stuck:
            threading.Thread(target=self._close_runtime, name=f"{self.name}-cleanup", daemon=True).start()
        elif (unfinished := self._close_runtime(deadline.left())) and self._runtime.lifespans:
            stuck = unfinished
        left = deadline.left()
        flush = _FLUSH_SECONDS if left is None else min(_FLUSH_SECONDS, max(left, 0.5))
        self._events.stop(flush if wait else _LAST_EVENT_SECONDS)
        return stuck

    def _close_runtime(self, timeout: float | None = None) -> list[str]:
        """Leave the lifespans and close the event loop, when nothing uses them any more."""
        for group in (self._others, self._members, self._leaders):
            group.join()
        self._base_runnables.request_stop()
        return self._base_runnables.join(timeout)

    def _leader_gate(self) -> None:
        if self._campaign is not None:
            self._campaign.guard()
        self._gate()

    def _gate(self) -> None:
        if self._abandoned.is_set():
            raise Cancelled("the manager has stopped and no longer waits for this reconcile")

    def _on_failure(self, name: str, error: BaseException) -> None:
        failure = RunnableFailed(name, error)
        failure.__cause__ = error
        if name == Runtime.name:
            self._lifespan_failure = failure
        self._inbox.put(failure)

    def _informer(self, watch: Watch) -> SharedInformer:
        variant = ""
        if watch.transform is not None:  # other readers of the kind must not get what it leaves
            if watch.transform not in self._transforms:
                self._transforms.append(watch.transform)
            variant = f"transform {self._transforms.index(watch.transform) + 1}"
        return self.informers.informer(
            watch.kind,
            namespace=self.namespaces if watch.namespaces is None else watch.namespaces,
            label_selector=watch.labels,
            field_selector=watch.fields,
            metadata_only=watch.metadata_only,
            managed_fields=watch.managed_fields,
            transform=watch.transform,
            variant=variant,
        )

    def _cache(self, watch: Watch) -> Cache:
        return Cache(kind_of(watch.kind), watch, self._informer(watch))

    def _bind(self, watch: Watch, own: Watch) -> Watch:
        if watch.map is every_object:
            return to_all_keys(watch, self._informer(own).lister.keys)
        if not isinstance(watch.map, NamedBy):
            return watch
        via = watch.map.via and self._bind(watch.map.via, own)
        referrers = via or own
        model = referrers.kind if isinstance(referrers.kind, type) else Object
        return replace(watch, map=watch.map.bind(self._informer(referrers), model, referrers.map))

    def _watch_children(self, child: Owns, owner: Kind) -> Watch:
        """Return the watch of a child kind. Whether the owner is namespaced is looked up at the first event."""
        resource = self.client.resource(owner)
        mapping = lru_cache(lambda: owners(owner, cluster_scoped=not resource.info().namespaced))
        return Watch(child.kind, lambda obj: mapping()(obj), child.predicates, **child.keywords())


def runtime_of(manager: Manager) -> Runtime:
    """Return the event loop and the lifespans of a manager."""
    return manager._runtime


def use_stand_ins(manager: Manager, stand_ins: Values | None) -> None:
    """Let lifespans have these values instead of running. For tests. Raises ValueError for one that was not added."""
    for lifespan, value in (stand_ins or {}).items():
        if lifespan not in manager._runtime.lifespans:
            raise ValueError(f"lifespans: setup does not pass {lifespan!r} to manager.lifespan")
        manager._runtime.values[lifespan] = value


def _workers(given: int | None, function: object) -> int:
    if given is not None:
        return given
    return _ASYNC_WORKERS if inspect.iscoroutinefunction(function) else 1


def _own_watch(kind: Kind, predicates: Sequence[Predicate], cache: CacheOptions | None) -> Watch:
    cache = cache or CacheOptions()
    return Watch(kind, own_key, predicates, **cache.keywords())


def _as_owns(owns: Sequence[Kind | Owns]) -> list[Owns]:
    return [child if isinstance(child, Owns) else Owns(child) for child in owns]


def _describe_unsynced(informers: Iterable[SharedInformer]) -> str:
    """Describe which caches have not synced and why; "" if all have."""
    missing = [status for informer in informers if not (status := informer.status()).synced]
    return by_reason((status.name, status.last_error or f"still {status.state}") for status in missing)


def _ping() -> None:
    """The default health check: passes whenever the process can answer."""
