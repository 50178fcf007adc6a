"""Parses the `hf://` URL of a model on a hub."""

import re
from dataclasses import dataclass

from pysedna.sedna.downloader.outcome import COMMIT

URL_SYNTAX = "hf://ORGANIZATION/NAME[/FILES][:REVISION]"
_NAME = r"\w(?:[\w.-]{0,94}\w)?"
_PATTERN = r"[\w*][\w.*+=/-]{0,199}"
_URL = re.compile(
    rf"(?i:hf)://(?!.*\.\.)(?P<repository>{_NAME}/{_NAME})"
    rf"(?:/(?P<patterns>{_PATTERN}(?:,{_PATTERN}){{0,19}}))?"
    r"(?::(?P<revision>\w[\w./-]{0,199}))?",
    re.ASCII,
)


@dataclass(frozen=True, slots=True)
class ModelUrl:
    """The parts of an `hf://` URL.

    :param repository: the name of the repository, such as "HuggingFaceTB/SmolLM2-135M-Instruct".
    :param patterns: paths of files or folders in the repository, in which `*` matches any text. If the URL has no
        patterns, the files are selected by the format of the Model.
    :param revision: a branch, a tag or a commit.
    """

    repository: str
    patterns: tuple[str, ...] = ()
    revision: str = "main"

    @property
    def path(self) -> str:
        """The single file or folder that the URL selects.

        The path is empty if the URL has no pattern, more than one pattern, or a pattern with a wildcard.
        """
        is_single = len(self.patterns) == 1 and "*" not in self.patterns[0]
        return self.patterns[0].rstrip("/") if is_single else ""

    @property
    def is_commit(self) -> bool:
        """Whether the revision is a commit hash. Unlike a branch or a tag, a commit always has the same files."""
        return re.fullmatch(COMMIT, self.revision) is not None

    def __str__(self) -> str:
        files = f"/{','.join(self.patterns)}" if self.patterns else ""
        return f"hf://{self.repository}{files}:{self.revision}"


def parse_hub_url(url: str) -> ModelUrl | None:
    """Return the parts of a URL that follows `URL_SYNTAX`, or None for any other text."""
    match = _URL.fullmatch(url)
    if match is None or "--" in match["repository"]:  # the hub does not allow "--" in a repository name
        return None
    patterns = tuple(match["patterns"].split(",")) if match["patterns"] else ()
    return ModelUrl(match["repository"], patterns, match["revision"] or "main")
