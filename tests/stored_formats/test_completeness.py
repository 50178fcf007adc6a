"""Each label and annotation that a release stores occurs in a sample, so that no new format goes without a test."""

import re
from functools import cache
from pathlib import Path

from pysedna.sedna.api.common import GROUP
from pysedna.sedna.jobs.children import labels

ROOT, SAMPLES = Path(__file__).parents[2], Path(__file__).parent / "samples"
PACKAGES = ("informers", "leaderelection", "pysedna", "qrm", "workqueue")
# These programs work on clusters that are thrown away, or are templates for the user's own tests.
THROWAWAY = ("pysedna/testing", "pysedna/sedna/testing", "pysedna/sedna/demo", "pysedna/cli/operator/project")
NAME = r"(?:[a-z0-9-]+\.)*(?:py)?sedna\.io(?:/[\w.-]*)?"

NOT_STORED_BY_US = {
    "only users set it": {
        "pysedna.io/paused",
        "sedna.io/completion-policy",
        "sedna.io/max-unavailable",
        "sedna.io/number-of-samples",
        "sedna.io/progress-deadline-seconds",
        "sedna.io/rounds",
    },
    "it is only sent to Sedna's local controller": {"sedna.io/credential", "sedna.io/model-hot-update-config"},
    "it names an index in memory": {"pysedna.io/by-owner", "sedna.io/by-job"},
    "it names an API group or a webhook": {"sedna.io", "oom-priority.pysedna.io"},
}
EXEMPT = set().union(*NOT_STORED_BY_US.values())


@cache
def names_in_source() -> set[str]:
    """Return the strings in the source that are a name in one of our domains, or the prefix of such names."""
    found = {function("ReidJob") for name, function in vars(labels).items() if name.endswith("_label")}
    for path in (path for package in PACKAGES for path in (ROOT / package).rglob("*.py")):
        if not path.relative_to(ROOT).as_posix().startswith(THROWAWAY):
            text = path.read_text("utf-8").replace("{GROUP}", GROUP)
            if "sedna.io" in text:
                found.update(re.findall(f"[\"']({NAME})[\"']", text))
    return {name.removesuffix("-") for name in found}  # `kubectl annotate NAME-` removes an annotation


def test_each_label_and_annotation_in_the_source_has_a_sample() -> None:
    text = "".join(path.read_text("utf-8") for path in SAMPLES.rglob("*") if path.suffix in (".json", ".yaml"))
    stored = {name for word in {*text.split()} if "sedna.io" in word for name in re.findall(NAME, word)}
    stored |= {name.partition("/")[0] + "/" for name in stored}  # for names that end in the name of a reconciler
    missing = names_in_source() - stored - EXEMPT
    assert not missing, f"add a sample with {sorted(missing)} and a test that reads it, or extend NOT_STORED_BY_US"


def test_each_exempt_name_is_still_in_the_source() -> None:
    """Users have these names in their manifests. This test also fails if the search no longer finds anything."""
    assert EXEMPT - names_in_source() == set()
