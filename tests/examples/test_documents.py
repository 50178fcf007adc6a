"""Every Python block of the documentation works, and every link leads somewhere. `make docs` checks anchors, too."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from pysedna.testing import BinariesMissingError

ROOT = Path(__file__).parent.parent.parent
DOCUMENTS = [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]
SHOW_AN_EXAMPLE = {
    "README.md": ["pages.py"],
    "docs/README.md": ["pages.py"],
    "docs/sedna/add-a-kind-of-job.md": ["batch_inference/batch_inference.py"],
}
WITH_THEIR_OWN_TEST = {
    "docs/howto/admission-webhooks.md",
    "docs/howto/testing.md",
    "docs/start/coming-from-kopf.md",
    "docs/start/tutorial.md",
    *SHOW_AN_EXAMPLE,
}
# Processes refuse to run as root, and the reader writes the policy.
COMPILED_ONLY = ("processes=True", "policy.bpf.o")


def python_blocks(text: str) -> Iterator[str]:
    """Each Python block, after as many empty lines as the page has before it: so a traceback shows the right line."""
    for found in re.finditer(r"```python\n(.*?)```", text, re.DOTALL):
        yield "\n" * text[: found.start(1)].count("\n") + found[1]


def cases() -> Iterator[Any]:
    """Blocks that need a real control plane are cases of their own. The others of a page may build on each other."""
    for document in DOCUMENTS:
        page = str(document.relative_to(ROOT))
        blocks = [] if page in WITH_THEIR_OWN_TEST else list(python_blocks(document.read_text()))
        real = [block for block in blocks if "ControlPlane()" in block]
        if others := [block for block in blocks if block not in real]:
            searches = any("assert_round_trips(" in block or "assert_converges(" in block for block in others)
            yield pytest.param(page, others, id=page, marks=[pytest.mark.slow] if searches else [])
        for number, block in enumerate(real, 1):
            yield pytest.param(page, [block], id=f"{page}-{number}", marks=pytest.mark.kube)


@pytest.mark.parametrize(("page", "blocks"), list(cases()))
def test_the_code_on_each_page_works(page: str, blocks: list[str]) -> None:
    shown: dict[str, Any] = {"__name__": "example"}
    for block in blocks:
        program = compile(block, ROOT / page, "exec")
        if any(text in block for text in COMPILED_ONLY):
            continue
        try:
            exec(program, shown)
        except BinariesMissingError as error:
            pytest.skip(str(error))


@pytest.mark.parametrize(("page", "examples"), SHOW_AN_EXAMPLE.items())
def test_a_page_shows_its_examples_as_they_are(page: str, examples: list[str]) -> None:
    listings = re.findall(r"```python\n(.*?)```", (ROOT / page).read_text(), re.DOTALL)
    source = "".join((ROOT / "examples" / example).read_text() for example in examples)
    assert listings
    assert all(listing.strip() in source for listing in listings)


@pytest.mark.parametrize("document", DOCUMENTS, ids=str)
def test_every_relative_link_has_a_target(document: Path) -> None:
    targets = re.findall(r"\]\((?!https?://|#)([^)#\s]+)", document.read_text())
    missing = [target for target in targets if not (document.parent / target).exists()]
    assert missing == []


def test_each_documented_label_and_annotation_survives_flux() -> None:
    """Flux removes the fields of every field manager whose name starts with "kubectl". Flux does not apply pods."""
    pages = [*DOCUMENTS, *(ROOT / "examples").rglob("*.md")]
    text = "\n".join(page.read_text() for page in pages).replace("\\\n", " ")
    commands = re.findall(r"kubectl (?:annotate|label) (?!pod |node )[^`\n]*\w/[\w-]+=[^`\n]*", text)
    assert commands
    assert [command for command in commands if not re.search(r"--field-manager[= ](?!kubectl)", command)] == []
