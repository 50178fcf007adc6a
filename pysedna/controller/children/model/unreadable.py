"""`UnreadableRecord`: the error for a record that is damaged, or has a format that only a later release knows.

Such a record does not count as empty, and is not overwritten. The steps that depend on the record wait until the user
has discarded it, or has deployed the later release again. This module does no I/O.
"""

from informers import Object
from pysedna.controller.errors import TemporaryError

_RETRY_SECONDS = 10.0  # a record may be in an object that we do not watch


class UnreadableRecord(TemporaryError):
    """We cannot read a record without which we might repeat work or delete something.

    :param record: what the record is, and where it is stored
    :param command: the command that discards the record
    :param effect: what happens after that command
    """

    def __init__(self, record: str, command: str, effect: str) -> None:
        super().__init__(
            f"cannot read {record}. If a later release of the operator has written this record, deploy that release "
            f"again. Or discard the record, after which {effect}: {command}",
            delay=_RETRY_SECONDS,
        )


def annotate_command(obj: Object, change: str) -> str:
    """Return the command that changes an annotation of `obj`. `change` is "NAME=VALUE", or "NAME-" for a removal."""
    group = obj.api_version.rpartition("/")[0]
    namespace = f" --namespace {obj.namespace}" if obj.namespace else ""
    return f"kubectl annotate {obj.kind}{'.' if group else ''}{group} {obj.name}{namespace} --overwrite {change}"
