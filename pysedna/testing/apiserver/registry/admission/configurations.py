"""Defaults and validation of MutatingWebhookConfigurations and ValidatingWebhookConfigurations."""

import re
from collections.abc import Callable, Iterator
from urllib.parse import urlsplit

from informers import Json, LabelSelector, SelectorError
from pysedna.testing.apiserver.registry.admission.matching import condition_problems
from pysedna.testing.apiserver.store import FieldError, ResourceType, invalid
from pysedna.testing.apiserver.store.naming import LABEL, metadata_problems, subdomain_problem

GROUP = "admissionregistration.k8s.io"
_NAME = re.compile(rf"{LABEL.pattern}(\.{LABEL.pattern}){{2,}}")
_DEFAULTS: Json = {
    "failurePolicy": "Fail",
    "matchPolicy": "Equivalent",
    "namespaceSelector": {},
    "objectSelector": {},
    "timeoutSeconds": 10,
}
_CHOICES = {
    "failurePolicy": ["Fail", "Ignore"],
    "matchPolicy": ["Equivalent", "Exact"],
    "reinvocationPolicy": ["IfNeeded", "Never"],
    "sideEffects": ["None", "NoneOnDryRun"],
}
_LISTS = {"apiGroups": "API groups", "apiVersions": "API versions", "operations": "operations", "resources": ""}
_OPERATIONS = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"]


def preparer(resource: ResourceType) -> Callable[[Json, Json | None, str | None], Json]:
    """Return the store's `prepare` hook for MutatingWebhookConfigurations or ValidatingWebhookConfigurations."""
    defaults = _DEFAULTS if resource.kind.startswith("Validating") else {**_DEFAULTS, "reinvocationPolicy": "Never"}

    def prepare(configuration: Json, old: Json | None, subresource: str | None) -> Json:
        webhooks = [{**defaults, **_complete(webhook)} for webhook in configuration.get("webhooks") or ()]
        problems = [*metadata_problems(resource, configuration["metadata"])]
        for index, webhook in enumerate(webhooks):
            problems += _problems(webhook, f"webhooks[{index}]")
            if webhook.get("name") in [other.get("name") for other in webhooks[:index]]:
                text = f'Duplicate value: "{webhook["name"]}"'
                problems.append(FieldError(f"webhooks[{index}].name", text, "FieldValueDuplicate"))
        if problems:
            raise invalid(resource.group, resource.kind, configuration["metadata"]["name"], problems)
        return {**configuration, "webhooks": webhooks} if webhooks else configuration

    return prepare


def _complete(webhook: Json) -> Json:
    """Return a webhook with default values set in its rules and in its Service reference."""
    complete = dict(webhook)
    if webhook.get("rules"):
        complete["rules"] = [{**rule, "scope": rule.get("scope") or "*"} for rule in webhook["rules"]]
    service = (webhook.get("clientConfig") or {}).get("service")
    if service:
        complete["clientConfig"] = {**webhook["clientConfig"], "service": {"port": 443, **service}}
    return complete


def _problems(webhook: Json, path: str) -> Iterator[FieldError]:
    name = webhook.get("name") or ""
    if not name:
        yield FieldError.required(f"{path}.name")
    elif not _NAME.fullmatch(name):
        text = "should be a domain with at least three segments separated by dots"
        yield FieldError.invalid(f"{path}.name", name, text)
    yield from condition_problems(webhook.get("matchConditions") or [], f"{path}.matchConditions")
    versions = webhook.get("admissionReviewVersions") or []
    if not versions:
        yield FieldError.required(f"{path}.admissionReviewVersions", "must specify one of v1, v1beta1")
    elif "v1" not in versions:
        text = "the embedded cluster sends v1 only"
        yield FieldError.invalid(f"{path}.admissionReviewVersions", versions, text)
    if not webhook.get("sideEffects"):
        yield FieldError.required(f"{path}.sideEffects", "must specify one of None, NoneOnDryRun")
    for field, choices in _CHOICES.items():
        if webhook.get(field) and webhook[field] not in choices:
            yield FieldError.unsupported(f"{path}.{field}", webhook[field], choices)
    if not 1 <= webhook["timeoutSeconds"] <= 30:
        text = "the timeout value must be between 1 and 30 seconds"
        yield FieldError.invalid(f"{path}.timeoutSeconds", webhook["timeoutSeconds"], text)
    for field in ("namespaceSelector", "objectSelector"):
        try:
            LabelSelector.from_dict(webhook[field])
        except SelectorError as error:
            yield FieldError.invalid(f"{path}.{field}", webhook[field], str(error))
    for index, rule in enumerate(webhook.get("rules") or ()):
        yield from _rule_problems(rule, f"{path}.rules[{index}]")
    yield from _client_problems(webhook.get("clientConfig") or {}, f"{path}.clientConfig")


def _rule_problems(rule: Json, path: str) -> Iterator[FieldError]:
    for field, name in _LISTS.items():
        items = rule.get(field) or []
        if not items:
            yield FieldError.required(f"{path}.{field}")
        elif name and len(items) > 1 and "*" in items:
            yield FieldError.invalid(f"{path}.{field}", items, f"if '*' is present, must not specify other {name}")
    for index, operation in enumerate(rule.get("operations") or ()):
        if operation not in _OPERATIONS:
            yield FieldError.unsupported(f"{path}.operations[{index}]", operation, _OPERATIONS)
    if rule["scope"] not in ("*", "Cluster", "Namespaced"):
        yield FieldError.unsupported(f"{path}.scope", rule["scope"], ["*", "Cluster", "Namespaced"])


def _client_problems(client: Json, path: str) -> Iterator[FieldError]:
    if bool(client.get("url")) == bool(client.get("service")):
        yield FieldError.required(path, "exactly one of url or service is required")
    elif client.get("url"):
        yield from _url_problems(client["url"], f"{path}.url")
    else:
        yield from _service_problems(client["service"], f"{path}.service")


def _url_problems(text: str, path: str) -> Iterator[FieldError]:
    form = "desired format: https://host[/path]"
    try:
        url = urlsplit(text)
        _ = url.port
    except ValueError as error:
        yield FieldError.required(path, f"url must be a valid URL: {error}; {form}")
        return
    if url.scheme != "https":
        yield FieldError.invalid(path, url.scheme, f"'https' is the only allowed URL scheme; {form}")
    if not url.hostname:
        yield FieldError.invalid(path, url.netloc, f"host must be specified; {form}")
    for name, value in (
        ("user information is", url.netloc.rpartition("@")[0]),
        ("fragments are", url.fragment),
        ("query parameters are", url.query),
    ):
        if value:
            yield FieldError.invalid(path, value, f"{name} not permitted in the URL")


def _service_problems(service: Json, path: str) -> Iterator[FieldError]:
    for field in ("name", "namespace"):
        if not service.get(field):
            yield FieldError.required(f"{path}.{field}", f"service {field} is required")
    if not 1 <= service["port"] <= 65535:
        text = "port is not valid: must be between 1 and 65535, inclusive"
        yield FieldError.invalid(f"{path}.port", service["port"], text)
    where = service.get("path") or "/"
    if not where.startswith("/"):
        yield FieldError.invalid(f"{path}.path", where, "must start with a '/'")
    for index, segment in enumerate(where[1:].removesuffix("/").split("/") if where != "/" else ()):
        if not segment:
            yield FieldError.invalid(f"{path}.path", where, f"segment[{index}] may not be empty")
        elif problem := subdomain_problem(segment):
            yield FieldError.invalid(f"{path}.path", where, f"segment[{index}]: {problem}")
