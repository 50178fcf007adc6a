"""What a status or an Event may say about an exception. Everybody who can read the object can read that text.

The message of a foreign exception may quote a credential in any spelling, so no pattern can make it safe. Only the log
gets such a message.
"""

import dis

from informers import InformersError
from informers.support import describe_exception

_OURS = ("informers.", "leaderelection.", "workqueue.", "pysedna.controller.", "pysedna.sedna.")


def public_message(error: BaseException, for_users: type[Exception]) -> str:
    """Return the message of one of pysedna's own errors, and only the type of any other exception.

    :param for_users: the base class of the errors whose message an author has written for the users
    """
    if isinstance(error, for_users):
        return str(error)
    if isinstance(error, BaseExceptionGroup):
        messages = (public_message(each, for_users) for each in error.exceptions)
        return "; ".join(dict.fromkeys(messages))
    if isinstance(error, InformersError) or _is_raised_by_us(error):
        return describe_exception(error)
    return f"{type(error).__name__}: the operator's log has the details"


def _is_raised_by_us(error: BaseException) -> bool:
    """Return whether an error comes from a ``raise`` statement of the library, such as a ValueError about a child."""
    if (last := error.__traceback__) is None:
        return False
    while last.tb_next is not None:
        last = last.tb_next
    # A compiled function has no frame of its own, so the last frame of its exception can be ours too.
    is_raise = dis.opname[last.tb_frame.f_code.co_code[last.tb_lasti]] == "RAISE_VARARGS"
    return is_raise and str(last.tb_frame.f_globals.get("__name__")).startswith(_OURS)
