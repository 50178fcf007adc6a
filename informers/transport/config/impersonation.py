"""`Impersonation`: the user that a client impersonates, as set in a kubeconfig or by the option `impersonate`."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from urllib.parse import quote

from informers.support.arguments import checked


@checked
@dataclass(frozen=True, slots=True)
class Impersonation:
    """The user to impersonate, as with ``kubectl --as``.

    The server checks that the authenticated user is allowed to impersonate this user.

    :param user: the user's name
    :param groups: the user's groups
    :param uid: the user's UID
    :param extra: further attributes for authorizers, each with one value or several
    :raises ValueError: a value contains control characters, or `user` is blank. With a blank user, the server would not
        impersonate anyone
    """

    user: str
    groups: Sequence[str] = ()
    uid: str = ""
    extra: Mapping[str, str | Sequence[str]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        if not self.user.strip():
            raise ValueError("impersonation needs the name of a user")
        for name, value in self.headers():
            if any(character < " " for character in value):
                raise ValueError(f"{name}: control characters are not allowed")

    def headers(self) -> list[tuple[str, str]]:
        """Return the names and values of the HTTP headers that request the impersonation. Names may repeat."""
        attributes = {"User": self.user, "Uid": self.uid or (), "Group": self.groups}
        attributes |= {f"Extra-{quote(name, safe='')}": values for name, values in self.extra.items()}
        return [
            (f"Impersonate-{name}", value.encode().decode("latin-1"))  # headers are sent as Latin-1
            for name, values in attributes.items()
            for value in ([values] if isinstance(values, str) else values)
        ]
