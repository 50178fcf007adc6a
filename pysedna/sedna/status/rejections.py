"""Searches the error messages of a job for causes that can affect several jobs, such as an exceeded quota.

The patterns match the wording of the current Kubernetes and pysedna versions. If another version words a message
differently, the job is still reported with that message, but it is not grouped with other jobs. Does no I/O.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from pysedna.sedna.status.snapshot import Finding, Job

_REST = r"(?P<text>.*?)(?=; cannot |$)"  # stops at "; cannot ", which begins the message about the next worker
_KINDS = {"secret": "Secret", "configmap": "ConfigMap", "serviceaccount": "ServiceAccount"}


@dataclass(frozen=True, slots=True)
class _Rule:
    """A pattern for an error message, and the templates for the resulting finding.

    The templates may refer to the named groups of `pattern` and to `{namespace}`. Matches with the same title are
    normally merged into one finding. If `apart` is true, matches are merged only if their messages are equal too.
    """

    pattern: str
    title: str
    advice: str
    command: Sequence[str]
    message: str = "{text}"
    apart: bool = False


_RULES = (
    _Rule(
        r'(?P<kind>Model|Dataset|Secret|secret|configmap|serviceaccount) "(?P<name>[^"]+)"'
        r"(?: with the keys for \S+)? not found",
        "{kind} {name} does not exist in {namespace}",
        "Create the {kind}. The workers start as soon as it exists.",
        ("kubectl", "get", "{resource}", "-n", "{namespace}"),
        message="",
    ),
    _Rule(
        r"exceeded quota: (?P<name>[^,\s]+), " + _REST,
        "Quota {name} of {namespace} has no room for workers",
        "Raise the quota, or lower the requests in the job's template. If other workloads use the quota, you can wait.",
        ("kubectl", "describe", "resourcequota", "{name}", "-n", "{namespace}"),
    ),
    _Rule(
        r'admission webhook "(?P<name>[^"]+)" denied the request:? ?' + _REST,
        "Webhook {name} rejects workers",
        "Change the job so that it meets the rule, or change the rule.",
        ("kubectl", "get", "validatingwebhookconfigurations,mutatingwebhookconfigurations"),
    ),
    _Rule(
        r"ValidatingAdmissionPolicy '(?P<name>[^']+)' (?:with binding '[^']+' )?denied request:? ?" + _REST,
        "Policy {name} rejects workers",
        "Change the job so that it meets the policy, or change the policy.",
        ("kubectl", "describe", "validatingadmissionpolicy", "{name}"),
    ),
    _Rule(
        r'failed calling webhook "(?P<name>[^"]+)":? ?' + _REST,
        "Webhook {name} does not respond",
        "Check the service behind the webhook. Until it responds, the API server accepts no workers.",
        ("kubectl", "get", "validatingwebhookconfigurations,mutatingwebhookconfigurations"),
    ),
    _Rule(
        r'violates PodSecurity "(?P<name>[^"]+)": ' + _REST,
        "The pod security level of {namespace} rejects workers",
        "Add the missing securityContext to the job's template, or change the label of the namespace.",
        ("kubectl", "describe", "namespace", "{namespace}"),
    ),
    _Rule(
        r'User "(?P<user>[^"]+)" cannot (?P<verb>\w+) resource "(?P<name>[^"]+)"',
        "The manager may not {verb} {name} in {namespace}",
        "Apply your kustomization again, which includes deploy/rbac.yaml. The manager tries again within a minute.",
        ("kubectl", "auth", "can-i", "{verb}", "{name}", "-n", "{namespace}", "--as", "{user}"),
        message="",
    ),
    _Rule(
        r"annotation (?P<name>sedna\.io/[\w-]+): (?P<text>expected .*?, got .*?)(?=; |$)",
        "An annotation {name} in {namespace} is invalid",
        "Correct the annotation on the job or on its Model.",
        ("kubectl", "get", "sedna", "-n", "{namespace}", "-o", "yaml"),
        apart=True,
    ),
    _Rule(
        r"cannot be scheduled: (?P<text>\d+/\d+ nodes are available: .*?)(?= preemption:|; |$)",
        "No node can take these workers",
        "{advice}",
        ("kubectl", "describe", "nodes"),
        apart=True,
    ),
)
_ROOM = (
    ("Insufficient", "Make room on a node, or lower the requests in the job's template."),
    (
        "node affinity/selector",
        "Correct nodeSelector or affinity in the job's template, or label a node. If the right node has a taint, add a "
        "toleration.",
    ),
    ("unschedulable", "Allow pods on a node again: kubectl uncordon NODE."),
    ("taint", "Remove the taint from a node, or add a toleration to the job's template."),
)
_ANY_ROOM = "Compare what the job's template asks for with the nodes."


def shared_causes(message: str, job: Job, since: str) -> list[Finding]:
    """Search a job's error message for problems that other jobs can have too, and return a `Finding` for each."""
    found = {}
    for rule in _RULES:
        for match in re.finditer(rule.pattern, message, re.DOTALL):
            words = {"text": "", **match.groupdict(), "namespace": job.namespace}
            kind = words.get("kind", "")
            words |= {"kind": _KINDS.get(kind, kind), "resource": kind.lower()}
            words["advice"] = next((advice for phrase, advice in _ROOM if phrase in words["text"]), _ANY_ROOM)
            title, text, advice = (part.format(**words) for part in (rule.title, rule.message, rule.advice))
            command = tuple(part.format(**words) for part in rule.command)
            key = f"{title}: {text}" if rule.apart else title
            found[key] = Finding(key, title, text, advice, command, since, jobs=(job.id,))
    return list(found.values())
