"""Decides how much of an exception appears in a status or an Event, which the users of an operator can read.

An exception from other code may quote a credential in any spelling, so no pattern can make its message safe. Such a
message goes only to the log. So do the parts of an object that the API server quotes when it rejects the object.
"""

import dis

from informers import InformersError
from informers.support import describe_exception

_OURS = ("informers.", "leaderelection.", "workqueue.", "pysedna.controller.", "pysedna.sedna.")


def public_message(error: BaseException, for_users: type[Exception]) -> str:
    """Return the message of one of pysedna's own errors, and only the type of any other exception.

    :param for_users: the base class of the errors whose messages are written for users, such as `TerminalError`
    """
    if isinstance(error, for_users):
        return without_quoted_objects(str(error))
    if isinstance(error, BaseExceptionGroup):
        messages = (public_message(each, for_users) for each in error.exceptions)
        return "; ".join(dict.fromkeys(messages))
    if isinstance(error, InformersError) or _is_raised_by_us(error):
        return without_quoted_objects(describe_exception(error))
    return f"{type(error).__name__}: the operator's log has the details"


def without_quoted_objects(message: str) -> str:
    """Shorten a message that contains the API server's rejection of an invalid object.

    The server may quote a whole pod template in braces, or add a diff in further lines. Either can contain a token that
    the operator has put into a child, although another field is at fault.
    """
    start, separator, causes = message.partition('" is invalid: ')
    before, brace, rest = causes.partition("{")
    if brace:
        causes = before + "{...}" + rest.rpartition("}")[2]
    return start + separator + causes.partition("\n")[0]


def _is_raised_by_us(error: BaseException) -> bool:
    """Return whether pysedna itself has raised `error`, for example a ValueError because a child is listed twice."""
    if (last := error.__traceback__) is None:
        return False
    while last.tb_next is not None:
        last = last.tb_next
    # If our code calls a built-in function such as `int`, and that function raises, the traceback ends in our code too.
    # So also check that the last instruction is a `raise` statement, and not a call.
    is_raise = dis.opname[last.tb_frame.f_code.co_code[last.tb_lasti]] == "RAISE_VARARGS"
    return is_raise and str(last.tb_frame.f_globals.get("__name__")).startswith(_OURS)
