"""Helpers for a Sedna worker: its settings, reports to the local controller, and the counters of joint inference.

A worker is a program that trains, evaluates or serves a model in a pod. The local controller is Sedna's agent on the
worker's node, which forwards the worker's reports to the manager.

This file needs only the standard library of Python 3.8 or newer. Copy it into your image as `sedna_worker.py`, or
import `pysedna.sedna.worker` where pysedna is installed. docs/sedna/workers.md says which worker gets which setting.
"""

from __future__ import annotations

import atexit
import json
import logging
import numbers
import os
import threading
from collections.abc import Callable, Mapping, Sequence
from http.client import HTTPException
from typing import Any, Generic, NamedTuple, TypeVar
from urllib.error import HTTPError
from urllib.request import ProxyHandler, Request, build_opener

__all__ = ["InferenceCounters", "Reporter", "SettingError", "Settings", "settings"]

T = TypeVar("T")
_log = logging.getLogger(__name__)
_MAX_PENDING = 100  # the number of reports that may wait to be sent
_REQUEST_TIMEOUT = 10.0  # seconds
# How many seconds `Reporter.close` waits by default for unsent reports. `_RESULT_TIMEOUT` applies if the result of a
# stage has not been sent yet, and `_PROGRESS_TIMEOUT` applies otherwise.
_RESULT_TIMEOUT, _PROGRESS_TIMEOUT = 60.0, 5.0


class SettingError(Exception):
    """An environment variable is not set, or its value is malformed."""


def _read(name: str, parse: Callable[[str], T], default: T | None = None) -> T:
    text = os.environ.get(name)
    if text is None:
        if default is None:
            raise SettingError(f"the variable {name} is not set")
        return default
    try:
        return parse(text)
    except (ValueError, TypeError, KeyError) as error:
        raise SettingError(f"the variable {name} has the malformed value {text!r}: {error}") from None


def _boolean(text: str) -> bool:
    if text.lower() not in ("true", "false"):
        raise ValueError("expected true or false")
    return text.lower() == "true"


def _parameters(text: str) -> dict[str, str]:
    return {item["key"]: item["value"] for item in json.loads(text) or ()}


class _Variable(Generic[T]):
    """A descriptor that reads the environment variable whose name is the attribute's name in upper case."""

    def __init__(self, parse: Callable[[str], T], default: T | None = None) -> None:
        self._parse, self._default = parse, default

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name.upper()

    def __get__(self, instance: object, owner: type) -> T:
        if instance is None:  # accessed on the class, as help() does
            return self  # type: ignore[return-value]
        return _read(self._name, self._parse, self._default)


class Settings:
    """The environment variables that the manager sets for workers, as lower-case attributes.

    Use the instance `settings` of this module. Reading an attribute raises SettingError if the variable is malformed.
    It also raises SettingError if the variable is not set and the attribute has no default.
    """

    namespace = _Variable(str)
    job_name = _Variable(str)
    service_name = _Variable(str)
    worker_name = _Variable(str)
    lc_server = _Variable(str)

    # Models and data
    model_name = _Variable(str)
    model_url = _Variable(str)
    model_urls = _Variable(lambda text: text.split(";"))
    base_model_url = _Variable(str)
    pretrained_model_url = _Variable(str, "")
    dataset_name = _Variable(str)
    train_dataset_url = _Variable(str)
    test_dataset_url = _Variable(str)
    original_dataset_url = _Variable(str)
    output_url = _Variable(str)
    data_path_prefix = _Variable(str, "")

    # Federated learning
    participants_count = _Variable(int)
    transmitter = _Variable(str)
    agg_data_path = _Variable(str)
    agg_bind_ip = _Variable(str)
    agg_bind_port = _Variable(int)
    agg_ip = _Variable(str)
    agg_port = _Variable(int)

    # Inference
    big_model_bind_ip = _Variable(str)
    big_model_bind_port = _Variable(int)
    big_model_ip = _Variable(str)
    big_model_port = _Variable(int)
    hem_name = _Variable(str)
    hem_parameters = _Variable(_parameters)
    model_hot_update = _Variable(_boolean, False)
    model_hot_update_config = _Variable(str)
    model_poll_period_seconds = _Variable(int)

    # Lifelong learning
    kb_server = _Variable(str)
    has_completed_initial_training = _Variable(_boolean)
    cloud_kb_index = _Variable(str, "")

    # Video
    kafka_enabled = _Variable(_boolean, False)
    edgemesh_url = _Variable(str)
    userworker_url = _Variable(str)

    def get(self, name: str, default: T) -> T:
        """Return the value of an environment variable that you have defined yourself.

        :param name: the name of the variable, such as "EPOCHS".
        :param default: returned if the variable is not set. The value of the variable is converted to the type of
            `default`, which must be str, int, float or bool.
        :raises SettingError: if the value cannot be converted to that type.
        """
        parse: Callable[[str], Any] = _boolean if isinstance(default, bool) else type(default)
        return _read(name, parse, default)


settings = Settings()


class _Report(NamedTuple):
    request: Request
    is_result: bool


class Reporter:
    """Sends a worker's reports to the local controller in order, from a background thread.

    The class is thread-safe. If your program forks, create the Reporter after the fork.

    The reporting methods never block or raise an exception. They log problems instead. A report is retried until the
    local controller accepts or rejects it. A new report replaces any progress report that has not been sent yet. If
    more than 100 reports are waiting to be sent, the oldest report is dropped.

    :param kind: the kind of the worker's job or service, such as "FederatedLearningJob".
    :param interval: the seconds between two attempts to send a report, and between two progress reports.
    """

    def __init__(self, kind: str, *, interval: float = 1.0) -> None:
        self._kind, self._interval = kind.lower(), interval
        self._opener = build_opener(ProxyHandler({}))  # never use a proxy to reach the local controller
        self._changed = threading.Condition()
        self._pending: list[_Report] = []  # a report stays here while it is being sent
        self._closing = self._closed = self._lost_result = False
        self._last_problem = ""
        threading.Thread(target=self._run, name="sedna-reporter", daemon=True).start()
        atexit.register(self.close)

    def round(self, number: int, /, **metrics: float) -> None:
        """Report the progress of federated training.

        :param number: the number of the round, starting at 1.
        :param metrics: the metrics to show in the status of the Model, and next to the round in the status of the job.
        """
        self._add("train", "running", {"currentRound": number}, [{"metrics": metrics}] if metrics else [])

    def metrics(self, values: Mapping[str, object]) -> None:
        """Report the progress of inference.

        :param values: the new content of the service's `status.metrics`.
        """
        self._add("inference", "running", values, [])

    def completed(self, stage: str, *models: Mapping[str, object]) -> None:
        """Report the result of a stage of a learning job.

        :param stage: "train", "eval" or "deploy".
        :param models: the models that the stage has produced. Each model is a mapping with the keys `format` and
            `url` (the model's location as this container sees it). After an evaluation, each model also has the key
            `metrics`.
        """
        self._add(stage, "completed", None, models)

    def failed(self, stage: str) -> None:
        """Report that a stage of a learning job has failed.

        :param stage: "train", "eval" or "deploy".
        """
        self._add(stage, "failed", None, [])

    def close(self, timeout: float | None = None) -> bool:
        """Wait until the remaining reports are sent, and stop the thread. Return False if a result was lost.

        A result is a report made by `completed` or `failed`. `close` is called automatically when Python exits, unless
        the process is ended by `os._exit` or by a signal that has no handler.

        :param timeout: the seconds to wait. The default is 60 if a result has not been sent yet, and 5 otherwise.
        """
        atexit.unregister(self.close)
        with self._changed:
            if timeout is None:
                timeout = _RESULT_TIMEOUT if self._has_result() else _PROGRESS_TIMEOUT
            self._closing = True
            self._changed.notify_all()
            self._changed.wait_for(lambda: not self._pending, min(timeout, threading.TIMEOUT_MAX / 2))
            for report in list(self._pending):
                self._drop(report, f"it was not delivered within {timeout:g} s")
            self._closed = True
            self._changed.notify_all()
            return not self._lost_result

    def _add(self, stage: str, status: str, info: object, models: Sequence[Mapping[str, object]]) -> None:
        is_result = status != "running"
        try:
            report = _Report(_request(self._kind, stage, status, info, models), is_result)
        except Exception as error:  # noqa: BLE001 - converting the caller's values can raise anything
            self._note_loss(is_result, _describe(error))
            return
        with self._changed:
            if self._closed:
                self._note_loss(is_result, "the reporter is closed")
                return
            self._pending = [*(earlier for earlier in self._pending if earlier.is_result), report]
            if len(self._pending) > _MAX_PENDING:
                self._drop(self._pending[0], f"{_MAX_PENDING} newer reports are waiting")
            self._changed.notify_all()

    def _run(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._pending or self._closed)
                if self._closed:
                    return
                report = self._pending[0]
            try:
                self._opener.open(report.request, timeout=_REQUEST_TIMEOUT).close()
            except (OSError, HTTPException, ValueError) as error:
                self._handle_failure(report, error)
            else:
                self._handle_success(report)

    def _handle_success(self, report: _Report) -> None:
        with self._changed:
            self._last_problem = ""
            self._remove(report)
            # Pause before sending the next progress report, so that a busy worker does not flood the manager.
            self._changed.wait_for(lambda: self._closing or self._has_result(), self._interval)

    def _handle_failure(self, report: _Report, error: Exception) -> None:
        problem = f"{report.request.full_url}: {error}"
        if isinstance(error, HTTPError):
            error.close()
        with self._changed:
            if isinstance(error, HTTPError) and error.code < 500 and error.code not in (408, 429):
                self._drop(report, problem)
            else:
                self._warn(f"could not send a report, retrying: {problem}")
            self._changed.wait_for(lambda: self._closed, self._interval)

    def _has_result(self) -> bool:
        return any(report.is_result for report in self._pending)

    def _remove(self, report: _Report) -> None:
        self._pending = [other for other in self._pending if other is not report]
        self._changed.notify_all()

    def _drop(self, report: _Report, reason: str) -> None:
        self._remove(report)
        self._note_loss(report.is_result, reason)

    def _note_loss(self, is_result: bool, reason: str) -> None:
        with self._changed:
            self._lost_result |= is_result
            self._warn(f"dropped a {'result' if is_result else 'report of progress'}: {reason}")

    def _warn(self, problem: str) -> None:
        """Log a problem, unless it is the same as the previous problem."""
        if problem != self._last_problem:
            _log.warning("%s", problem)
        self._last_problem = problem


def _request(kind: str, stage: str, status: str, info: object, models: Sequence[Mapping[str, object]]) -> Request:
    message = {
        "name": settings.worker_name,
        "namespace": settings.namespace,
        "ownerKind": kind,
        "ownerName": settings.service_name if kind.endswith("service") else settings.job_name,
        "kind": stage,
        "status": status,
        "ownerInfo": info,
        "results": [{**model, "url": _on_node(str(model["url"]))} if "url" in model else model for model in models],
    }
    # The local controller rejects the whole report if it contains NaN or Infinity, so replace these values with null.
    plain = json.loads(json.dumps(_plain(message)), parse_constant=lambda _: None)
    url = f"{settings.lc_server}/sedna/workers/{settings.worker_name}/info"
    return Request(url, json.dumps(plain).encode(), {"Content-Type": "application/json"})


def _on_node(url: str) -> str:
    """Translate a path in this container to the path of the same file on the node."""
    prefix = settings.data_path_prefix
    return url[len(prefix) :] if url.startswith(f"{prefix}/") else url


def _plain(value: Any) -> Any:
    """Convert a value to types that `json` can encode: mappings become dicts, and arrays and tensors become lists."""
    if isinstance(value, Mapping):
        return {_key(key): _plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [_plain(item) for item in value]
    if value is None or isinstance(value, (str, int, float)):
        return value
    if isinstance(value, numbers.Number) and hasattr(value, "__float__"):  # includes NumPy numbers and Decimal
        return int(value) if isinstance(value, numbers.Integral) else float(value)
    for method in ("tolist", "numpy"):  # a TensorFlow tensor has `numpy`, but no `tolist`
        if hasattr(value, method):
            return _plain(getattr(value, method)())
    raise TypeError(f"expected a value that JSON can represent, got {value!r:.80}")


def _key(key: Any) -> object:
    """Convert a key to a type that `json` accepts. Metrics are often keyed by class labels that are NumPy integers."""
    plain = key.tolist() if hasattr(key, "tolist") else key
    return plain if plain is None or isinstance(plain, (str, int, float)) else str(plain)


def _counts(value: Any) -> list[int]:
    """Convert a number or an array (such as the booleans from comparing a batch) to a flat list of counts."""
    plain = _plain(value)
    if isinstance(plain, list):
        return [count for item in plain for count in _counts(item)]
    if isinstance(plain, str) or not 0 <= plain < 2**63 or plain != int(plain):
        raise ValueError(f"expected a whole number from 0 to 2**63, got {plain!r:.80}")
    return [int(plain)]


def _describe(error: Exception) -> str:
    try:
        return str(error)
    except Exception:  # noqa: BLE001 - the error may be of a user-defined class whose __str__ raises
        return type(error).__name__


class InferenceCounters:
    """Counts the inferences of a JointInferenceService's edge worker, and reports them in `status.metrics`.

    Sedna defines the metrics `inferenceNumber`, `hardExampleNumber` and their ratio `uploadCloudRatio`. This class adds
    `cloudUnreachableNumber`. All counters start at 0 when the worker starts. The class is thread-safe.

    :param reporter: the Reporter that sends the counters. By default, a new Reporter is created.
    """

    def __init__(self, reporter: Reporter | None = None) -> None:
        self._reporter = reporter or Reporter("JointInferenceService")
        self._lock = threading.Lock()
        self._examples = self._hard = self._cloud_unreachable = 0

    def count(self, examples: Any = None, *, hard: Any = 0, cloud_unreachable: Any = 0) -> None:
        """Add to the counters, and report them. Never raises: a call with an invalid value is logged and not counted.

        Each argument is a number or a boolean. It can also be an array, a tensor or a list, whose items are summed.

        :param examples: how many examples were answered. By default 1, or the number of items if `hard` is an array.
        :param hard: how many of the examples were hard examples, which the cloud worker should answer.
        :param cloud_unreachable: how many hard examples the edge worker had to answer itself, because the cloud worker
            did not answer.
        """
        try:
            examples = len(_counts(hard)) if examples is None else sum(_counts(examples))
            hard, cloud_unreachable = sum(_counts(hard)), sum(_counts(cloud_unreachable))
        except Exception as error:  # noqa: BLE001 - converting the caller's values can raise anything
            self._reporter._note_loss(False, _describe(error))
            return
        with self._lock:  # keep the lock while reporting, so that a report of older totals never replaces newer totals
            self._examples += examples
            self._hard += hard
            self._cloud_unreachable += cloud_unreachable
            totals = {
                "inferenceNumber": self._examples,
                "hardExampleNumber": self._hard,
                "uploadCloudRatio": round(self._hard / max(self._examples, 1), 4),
                "cloudUnreachableNumber": self._cloud_unreachable,
            }
            self._reporter.metrics(totals)
