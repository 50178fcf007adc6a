"""`pysedna diff`: shows what the controllers of a Python file or module would change. See `controller.diff`."""

import contextlib
import difflib
import io
import logging
import os
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from typing import TYPE_CHECKING, Any, TextIO

import click

from pysedna.cli.common import Failure, connect, connection_options, namespace_option
from pysedna.cli.manager_options import subdomain
from pysedna.cli.operator.controller_module import ControllerModule, ModuleLocation, file_or_module

if TYPE_CHECKING:
    from pysedna.controller.children.rules.differences import FieldChange
    from pysedna.controller.diff.changes import Change
    from pysedna.controller.diff.dry_run import DryRun
    from pysedna.controller.diff.report import Preview, Summary
    from pysedna.controller.diff.runner import Target

_ERROR = 2
_SLOW_SECONDS = 1.0  # the progress bar appears after this time
_NAMED = 5  # if objects have identical changes, one is shown in full, and up to this many others are listed by name
_COLORS = {
    "create": "green",
    "change": "yellow",
    "replace": "magenta",
    "delete": "red",
    "rejected": "red",
    "held": "cyan",
}
_COUNTS = {  # the singular and plural wording of each count in the summary
    "change": ("would change", "change"),
    "delete_data": ("deletes data", "delete data"),
    "stop_pods": ("stops pods", "stop pods"),
    "restart_pods": ("restarts pods", "restart pods"),
    "run_jobs": ("runs a Job", "run Jobs"),
    "rejected": ("is rejected", "are rejected"),
    "not_previewed": ("was not previewed", "were not previewed"),
    "paused": ("is paused", "are paused"),
}


@dataclass(frozen=True, kw_only=True)
class DiffOptions:
    """The values of the arguments and options of the command."""

    controller: ModuleLocation
    objects: tuple[str, ...]
    name: str | None
    namespaces: tuple[str, ...]
    allow_side_effects: bool
    output: str
    kubeconfig: str | None
    context: str | None


@click.command("diff", short_help="Show what an operator would change in your cluster.")
@click.argument("controller", callback=file_or_module)
@click.argument("objects", nargs=-1, metavar="[KIND/NAME]...")
@click.option("--name", metavar="NAME", callback=subdomain, help="Name of the manager, as for `pysedna run`.")
@namespace_option("Preview only objects")
@click.option(
    "--allow-side-effects",
    is_flag=True,
    help="Run lifespans, and allow subprocesses, compiled clients and connections outside the cluster. What they do "
    "is real, so check context.dry_run. Other Kubernetes clients, such as lightkube or kubectl, still cannot use the "
    "cluster.",
)
@click.option("-o", "--output", type=click.Choice(["text", "json"]), default="text", help="Output format.")
@connection_options
def command(**values: Any) -> None:
    """Reconcile each object with the code in CONTROLLER, and show what would change. Nothing is stored.

    CONTROLLER is a file or a module, as for `pysedna run`. You do not have to stop the deployed operator. You need the
    same permissions as the operator, because each write is sent to the API server as a dry run. To preview a change of
    a workload, you may also need to list pods and claims. The command respects `manages` and `predicates`.

    The exit code is 0 without changes, 1 with changes, and 2 if a write is rejected or an object was not previewed.

    SIDE EFFECTS

    Your functions are really executed. Writes through pysedna's clients become dry runs. Exec requests, proxy requests
    and writes with Client.raw are blocked. Lifespans (the operator's startup and cleanup code), other network
    connections and subprocesses are blocked too, and so is the import of well-known clients that connect from compiled
    code, such as psycopg and grpcio. If a reconcile does something that is blocked, its object is reported as "not
    previewed". Finalizers, tasks, runnables and the webhooks of CONTROLLER do not run. Log messages and printed output
    are discarded.

    Some side effects cannot be blocked: file access, processes that multiprocessing spawns, other compiled code, and
    programs that find the cluster without $KUBECONFIG. Your code should skip these if context.dry_run is true. A thread
    that outlives your function cannot write to the cluster, but its attempt might not be reported.

    Even with --allow-side-effects, only pysedna's clients can use the cluster, because the requests of other clients
    cannot be turned into dry runs. Other Python libraries cannot connect to an API server in your kubeconfig, or to the
    proxy that leads to it. A subprocess gets a $KUBECONFIG whose server rejects every request; `helm template` still
    works. A subprocess is not started if its arguments name a kubeconfig, a context or the URL of an API server. Other
    ways to the cluster stay open, such as `kubectl proxy`, or a script that passes its own --kubeconfig to kubectl.

    FLAGS

    Flags in brackets show the effects of a change. A flag also appears if the command cannot rule out its effect.

    [data is deleted]: A claim, PersistentVolume, Namespace or CRD is deleted, or a Secret is deleted and not replaced.
    Or a StatefulSet loses pods with `whenScaled: Delete`, or is deleted while it owns its claims. A stopped or replaced
    pod loses its emptyDir and ephemeral volumes without this flag.

    [pods stop]: A workload, running Job or Namespace is deleted. Or a workload is scaled down, a StatefulSet's ordinals
    shift, or a DaemonSet selects other nodes.

    [pods restart]: A Deployment, StatefulSet or DaemonSet is replaced with its pods, or gets a new pod template that
    `partition`, `OnDelete` or `paused` does not hold back. Or a rollout that was held back continues, or a new workload
    adopts running pods.

    [Job runs], [Job runs again]: A Job is created or replaced.

    [pods keep running]: A StatefulSet is replaced, and the new one adopts the pods.

    [claims are kept]: A StatefulSet is deleted or replaced, and its claims stay. If you rename a claim template, no pod
    mounts the old claims.

    OBJECTS THAT ARE NOT PREVIEWED

    If the result for an object may be incomplete, the command lists the changes that it has found, and marks the object
    as "not previewed". The output gives the cause, which is usually one of these:

    - Your function raises, or attempts a blocked side effect. If it hangs for over a minute, the command fails.

    - Your reconciler has `owns`, but never calls apply_children, or always passes prune=False.

    - Your function changes the status, and makes further changes when it is called again with the new status.

    - The function of a manager.controller changes the status in any way.

    - Your function changes the reconciled object outside its status.

    - Your function writes a custom object, and only that object's controller knows the effect.

    - `finalize` would be called, because the object is being deleted or `manages` now excludes it.

    - The cluster or a --namespace has no objects to reconcile, usually because the namespace or the context is wrong.

    WHAT THE COMMAND CANNOT SHOW

    The command assumes that every stage becomes ready, and shows no later reconciles, such as the response to a child's
    new status. It does not predict other programs: a controller that restarts pods when their ConfigMap changes,
    evictions after a new taint, or preemption. The installed CRDs and webhooks check the dry runs, not those of the new
    version. A child whose Namespace or CRD is still missing is shown, but not validated.

    The values of Secrets are hidden, but a copy of such a value in another object can stay visible. The command knows
    only the Secrets that your function has read or written, and misses copies in an encoding such as hex. Short values,
    partial lines, and the values of keys such as `host` also stay visible. If only a redacted part of a line changes,
    such as the query of a URL, the line has the mark "(the redacted part has changed)".
    """
    import msgspec

    from informers.support import describe_exception
    from pysedna.controller.diff.dry_run import DryRun
    from pysedna.controller.diff.report import by_harm, summarize

    options, dry_run = DiffOptions(**values), DryRun()
    if invalid := [each for each in options.objects if each.count("/") != 1]:
        raise click.UsageError(f"expected KIND/NAME, such as shop/books, got {invalid[0]!r}")
    output, terminal = io.StringIO(), sys.stderr
    try:
        with _silenced(output):
            previews, warnings = _preview(options, dry_run, terminal)
    # An uncaught exception would end Python with exit code 1, which for this command means "there are changes".
    except (Exception, SystemExit) as error:  # noqa: BLE001 - reported below, with exit code 2
        redact = dry_run.recording.secrets.redact
        if isinstance(error, SystemExit):  # the controller module failed to load, and its traceback is in `output`
            click.echo(redact(output.getvalue()), err=True, nl=False)
        else:
            Failure(redact(error.message if isinstance(error, Failure) else describe_exception(error))).show()
        sys.exit(_ERROR)
    previews = by_harm(previews)
    summary = summarize(previews)
    if options.output == "json":
        result = {"warnings": warnings, "objects": previews, "summary": summary}
        click.echo(msgspec.json.format(msgspec.json.encode(result)).decode())
    else:
        click.echo("\n".join(render(previews, warnings, summary)))
    sys.exit(summary.exit_code)


@contextlib.contextmanager
def _silenced(output: io.StringIO) -> Iterator[None]:
    """Redirect printed output to `output`, and disable logging.

    Printed output and logs could reveal the content of a Secret, and would corrupt the command's JSON output.
    """
    logging.disable()
    stdout = os.dup(1)  # also redirect file descriptor 1, because subprocesses and C libraries write to it directly
    with open(os.devnull, "wb") as null:
        os.dup2(null.fileno(), 1)
    try:
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
            yield
    finally:
        sys.stdout.flush()
        os.dup2(stdout, 1)
        os.close(stdout)


def _preview(options: DiffOptions, dry_run: DryRun, terminal: TextIO) -> tuple[list[Preview], list[str]]:
    from informers import ForbiddenError
    from pysedna.controller import ControllerError, Manager
    from pysedna.controller.diff.guard import restrict_process
    from pysedna.controller.diff.runner import Runner

    restrict_process(dry_run, allow_side_effects=options.allow_side_effects, kubeconfig=options.kubeconfig)
    with connect(options.kubeconfig, options.context) as client:
        # `restrict_process` blocks all network connections except those to the cluster. It learns which connections
        # lead to the cluster by observing a request. So send one request before the operator's code runs.
        client.raw("GET", "/version")
        module, name = ControllerModule(options.controller), options.name or options.controller.default_name
        # Check that each namespace exists. Otherwise a misspelled namespace would only be reported as empty.
        for namespace in options.namespaces:
            with contextlib.suppress(ForbiddenError):  # an operator rarely has the permission to read namespaces
                client.resource("v1", "Namespace").get(namespace)
        manager = Manager(client, name=name, namespaces=options.namespaces or None, http=None)
        module.add_to(manager)
        runner = Runner(manager, dry_run, lifespans=options.allow_side_effects)
        with runner.targets() as targets:
            start = runner.start(str(options.controller))
            empty = [] if options.objects else _without_objects(targets, options)
            targets = _select(targets, options.objects)
            try:
                previews = [runner.preview(target) for target in _with_progress(targets, terminal)]
            except ControllerError as error:
                # One of the operator's functions hangs. Exit the process without any cleanup, because the cleanup of
                # the enclosing `with` block waits for async functions, and could therefore hang too.
                click.echo(f"error: {error}", terminal)
                os._exit(_ERROR)
            others = runner.other_names(targets) if any(each.changes or each.error for each in previews) else []
    warnings = [
        f"the children belong to the reconciler {other}, but this manager is named {name}. "
        "Pass the --name of the running operator"
        for other in others
    ]
    return ([start] if start.changes or start.error else []) + empty + previews, warnings


def _without_objects(targets: Sequence[Target], options: DiffOptions) -> list[Preview]:
    """Return an error for each namespace in --namespace that has no objects to reconcile.

    Without --namespace, return an error if the whole cluster has no such objects. These errors help a user who has
    chosen the wrong context or namespace, and who would otherwise just see "no changes".
    """
    from pysedna.controller.diff.report import Preview

    if not targets and not options.namespaces:
        error = "the cluster has no object that the operator reconciles. Check --kubeconfig and --context"
        return [Preview("Module", "", str(options.controller), error=error)]
    found = {target.obj.namespace for target in targets}
    empty = [] if found == {""} else [name for name in options.namespaces if name not in found]  # "" is cluster scope
    return [Preview("Namespace", "", name, error="it has no object that the operator reconciles") for name in empty]


def _select(targets: list[Target], arguments: Sequence[str]) -> list[Target]:
    for argument in arguments:
        if not any(target.matches(argument) for target in targets):
            raise Failure(f"{argument} does not exist, or the operator does not reconcile it")
    return [target for target in targets if not arguments or any(map(target.matches, arguments))]


def _with_progress(targets: Sequence[Target], terminal: TextIO) -> Iterator[Target]:
    started, done = time.monotonic(), 0
    while done < len(targets) and (time.monotonic() - started < _SLOW_SECONDS or not terminal.isatty()):
        yield targets[done]
        done += 1
    if done < len(targets):
        with click.progressbar(targets[done:], len(targets), label="Previewing", show_pos=True, file=terminal) as bar:
            bar.update(done)
            yield from bar


def render(previews: Sequence[Preview], warnings: Sequence[str], summary: Summary) -> Iterator[str]:
    """Yield the lines of the text output."""
    from pysedna.controller.diff.report import group

    for warning in warnings:
        yield click.style(f"warning: {warning}\n", fg="yellow", bold=True)
    for first, *others in group(previews):
        yield click.style(f"{first.kind} {_name(first)}", bold=True)
        if others:
            more = f" and {len(others) - _NAMED} more" if len(others) > _NAMED else ""
            yield f"  the same for {', '.join(map(_name, others[:_NAMED]))}{more}"
        if first.error:
            yield f"  {click.style('not previewed:', fg='red', bold=True)} {first.error}"
        for change in first.changes:
            yield from _change_lines(change)
        yield ""
    counts = asdict(summary)
    parts = [f"{counts[name]} {words[counts[name] != 1]}" for name, words in _COUNTS.items() if counts[name]]
    parts = ["no changes", *parts] if summary.exit_code == 0 else parts
    yield click.style(f"{summary.objects} object{'s' * (summary.objects != 1)}: {', '.join(parts)}", bold=True)
    # End with a list of the objects that would lose data, because earlier output may have scrolled off the screen.
    for name in summary.objects_losing_data:
        yield click.style(f"  {name} would lose data", fg="red", bold=True)


def _name(item: Preview | Change) -> str:
    key = f"{item.namespace}/{item.name}".removeprefix("/")
    return f"{key} (paused)" if getattr(item, "paused", False) else key


def _change_lines(change: Change) -> Iterator[str]:
    from pysedna.controller.diff.effects import HARMLESS

    flags = [click.style(f" [{each}]", fg="green" if each in HARMLESS else "red", bold=True) for each in change.effects]
    yield f"  {click.style(change.action, fg=_COLORS[change.action])} {change.kind} {_name(change)}{''.join(flags)}"
    if change.reason:
        yield f"    {change.reason}"
    for field in change.fields:
        yield f"    {field.path}"
        for line in _field_lines(field):
            yield click.style(f"      {line}", fg={"-": "red", "+": "green"}.get(line[0]))


def _field_lines(field: FieldChange) -> list[str]:
    old, new = _lines(field.old), _lines(field.new)
    if old == new or not (old and new):  # a changed secret looks the same before and after, because it is redacted
        return [*(f"- {line}" for line in old), *(f"+ {line}" for line in new)]
    lines = [*difflib.unified_diff(old, new, n=2, lineterm="")][3:]  # without the headers
    return ["  ..." if line.startswith("@@") else f"{line[0]} {line[1:]}" for line in lines]


def _lines(value: object) -> list[str]:
    from informers import yaml

    if isinstance(value, str):
        # Control characters would be invisible, or could even erase other lines from the terminal.
        return [line if line.expandtabs().isprintable() else repr(line) for line in (value or '""').split("\n")]
    return [] if value is None else yaml.dump(value).removesuffix("...\n").splitlines()
