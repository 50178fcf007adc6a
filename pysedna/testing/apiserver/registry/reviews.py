"""Answers review requests, with which clients ask who they are (SelfSubjectReview) and what a user may do.

The embedded cluster has no authentication and no authorization, so everyone is the same user and may do everything.
"""

from informers import Json
from pysedna.admission.review import User

USER = User("admin", groups=("system:masters", "system:authenticated"))

_ALLOWED: Json = {"allowed": True, "reason": "the embedded cluster has no authorization"}
_STATUS: dict[str, Json] = {
    "LocalSubjectAccessReview": _ALLOWED,
    "SelfSubjectAccessReview": _ALLOWED,
    "SelfSubjectReview": {"userInfo": {"username": USER.name, "groups": [*USER.groups]}},
    "SelfSubjectRulesReview": {
        "resourceRules": [{"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"]}],
        "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}],
        "incomplete": False,
    },
    "SubjectAccessReview": _ALLOWED,
}


def evaluate(review: Json) -> Json:
    """Return a review with its answer in `status`."""
    return {**review, "status": _STATUS[review["kind"]]}
