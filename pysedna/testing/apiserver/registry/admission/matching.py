"""Decides whether a webhook is called for a request, based on its rules, its selectors and its CEL match conditions."""

import re
from collections.abc import Iterable, Iterator

from informers import Json, LabelSelector
from pysedna.admission.review import Request
from pysedna.testing.apiserver.registry.expressions import BOOL, Expressions
from pysedna.testing.apiserver.store import FieldError
from pysedna.testing.apiserver.store.naming import label_problems

_LIMIT = 64
_EXPRESSIONS = Expressions("object", "oldObject", "request")


def wanted_version(
    webhook: Json, request: Request, versions: Iterable[str], namespace_labels: dict[str, str]
) -> str | None:
    """Return the API version in which to send a request to a webhook, or None if the webhook does not match it.

    `versions` lists all served versions of the resource. A webhook with the match policy Equivalent does not need a
    rule for the version of the request: a rule for any of these versions is enough.
    """
    in_namespace = request.namespace or request.resource.resource == "namespaces"
    if in_namespace and not LabelSelector.from_dict(webhook["namespaceSelector"]).matches(namespace_labels):
        return None
    selector = LabelSelector.from_dict(webhook["objectSelector"])
    if not selector.empty and not any(
        selector.matches(obj["metadata"].get("labels"))
        for obj in (request.object, request.old_object)
        if obj is not None
    ):
        return None
    candidates = [request.resource.version]
    if webhook["matchPolicy"] == "Equivalent":
        candidates += [version for version in versions if version != request.resource.version]
    rules = [rule for rule in webhook.get("rules") or () if _matches(rule, request)]
    return next(
        (version for version in candidates if any(_names(rule["apiVersions"], version) for rule in rules)), None
    )


def _matches(rule: Json, request: Request) -> bool:
    """Return whether a rule matches a request, ignoring the API version."""
    resource, subresource = request.resource.resource, request.subresource
    namespaced = bool(request.namespace) and (request.resource.group, resource) != ("", "namespaces")
    return (
        rule["scope"] in ("*", "Namespaced" if namespaced else "Cluster")
        and _names(rule["operations"], request.operation)
        and _names(rule["apiGroups"], request.resource.group)
        and any(
            first in ("*", resource) and second in ("*", subresource)
            for first, _, second in (name.partition("/") for name in rule["resources"])
        )
    )


def _names(items: Iterable[str], value: str) -> bool:
    return any(item in ("*", value) for item in items)


def condition_problems(conditions: list[Json], path: str) -> Iterator[FieldError]:
    """Yield the validation errors in the match conditions of one webhook."""
    if len(conditions) > _LIMIT:
        text = f"Too many: {len(conditions)}: must have at most {_LIMIT} items"
        yield FieldError(path, text, "FieldValueTooMany")
    names = [condition.get("name") or "" for condition in conditions]
    for index, (name, condition) in enumerate(zip(names, conditions, strict=True)):
        where, expression = f"{path}[{index}]", condition.get("expression") or ""
        if not expression.strip():
            yield FieldError.required(f"{where}.expression")
        elif re.search(r"\bauthorizer\b", expression):
            text = "authorizer is not supported by the embedded cluster"
            yield FieldError.invalid(f"{where}.expression", expression, text)
        elif mistake := _EXPRESSIONS.compile_error(expression, BOOL):
            yield FieldError.invalid(f"{where}.expression", expression, mistake)
        if not name:
            yield FieldError.required(f"{where}.name")
        elif name in names[:index]:
            yield FieldError(f"{where}.name", f'Duplicate value: "{name}"', "FieldValueDuplicate")
        yield from label_problems({name: ""} if name else None, f"{where}.name")


def conditions_match(conditions: list[Json], request: Json) -> bool:
    """Return whether none of the match conditions evaluates to false for the request in an AdmissionReview.

    If any condition is false, the result is False, even if other conditions cannot be evaluated. If no condition is
    false and a condition cannot be evaluated, for example because it reads a missing field, ValueError is raised.
    """
    # Leave out the empty fields of the request, as Kubernetes does. For example, `request.subResource` is absent in a
    # request without a subresource, and an expression must test for that field with `has`.
    seen = {
        name: value for name, value in request.items() if name not in ("uid", "object", "oldObject") and value != ""
    }
    variables = {"object": request["object"], "oldObject": request["oldObject"], "request": seen}
    problems = []
    for condition in conditions:
        try:
            if _EXPRESSIONS.evaluate(condition["expression"], variables) is False:
                return False
        except RuntimeError as error:
            problems.append(f"expression '{condition['expression']}' resulted in error: {error}")
    if problems:
        raise ValueError(problems[0] if len(problems) == 1 else f"[{', '.join(problems)}]")
    return True
