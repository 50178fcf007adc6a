"""Match conditions of webhooks: CEL expressions that say, after the rules and selectors, whether a webhook is asked."""

from __future__ import annotations

import re
from collections.abc import Iterator

from informers.objects.views import Json
from pysedna.apiserver.registry.expressions import BOOL, Expressions
from pysedna.apiserver.store import FieldError
from pysedna.apiserver.store.naming import label_problems

_LIMIT = 64
_EXPRESSIONS = Expressions("object", "oldObject", "request")


def condition_problems(conditions: list[Json], path: str) -> Iterator[FieldError]:
    """Yield what is wrong with the match conditions of one webhook."""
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


def are_met(conditions: list[Json], request: Json) -> bool:
    """Whether no condition is false for the request in an AdmissionReview.

    Raises ValueError if a condition cannot be evaluated, for example because a field is missing, and none is false.
    """
    # Kubernetes leaves out empty fields, so an expression must check with `has` whether there is a subresource.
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
