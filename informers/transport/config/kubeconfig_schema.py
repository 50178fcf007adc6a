"""The fields of a kubeconfig, and the rules of client-go's `clientcmd` for which fields may be combined.

kubectl ignores fields that it does not know. We log a warning for such a field. Inside `user`, an unknown field is an
error, because a misspelling there can change the client's identity. Messages and reprs never show values, because a
user may put a secret into any field by mistake.
"""

import logging
import re
from functools import cache, lru_cache
from typing import Any, ClassVar, Self

import msgspec

from informers.errors import ConfigError

_EXEC_V1 = "client.authentication.k8s.io/v1"
_EXEC_V1BETA1 = "client.authentication.k8s.io/v1beta1"
_FIELD_NAME = re.compile(r"[A-Za-z_-]{1,32}")

_log = logging.getLogger(__name__)


def decode(content: bytes) -> Any:
    """Decode JSON or YAML. Raises YAMLError."""
    try:
        return msgspec.json.decode(content)
    except msgspec.DecodeError, UnicodeDecodeError, RecursionError:
        from informers import yaml  # slow to import, and a program in a pod does not need it

        return yaml.load(content)


class Section(msgspec.Struct, rename="kebab"):
    """The base class for the sections of a kubeconfig. As in Go, a field that is null or empty counts as not set."""

    is_strict: ClassVar[bool] = False
    """Whether an unknown field, at any depth, is an error instead of a warning."""

    def __repr__(self) -> str:
        return f"<{type(self).__name__}>"

    @classmethod
    def parse(cls, value: object, where: str) -> Self:
        """Validate and convert a mapping. `where` starts the message of a ConfigError or of a warning."""
        unknown: list[str] = []
        known = _known_fields({} if value is None else value, _schema_of(cls), unknown)
        if unknown:
            report_unknown(f"{where}: {unknown[0]}", is_error=cls.is_strict)
        try:
            return msgspec.convert(known, cls)
        except msgspec.ValidationError as error:
            raise ConfigError(f"{where}: {error}") from None


@lru_cache(maxsize=1024)  # a kubeconfig is parsed again whenever its credentials expire
def report_unknown(message: str, *, is_error: bool) -> None:
    """Report an unknown field: raise ConfigError if `is_error` is true, and otherwise log one warning."""
    if is_error:
        raise ConfigError(message)
    _log.warning("ignoring a part of the kubeconfig: %s", message)


@cache  # each inspection leaves reference cycles behind, and a hub reads a kubeconfig for each connection
def _schema_of(cls: type) -> msgspec.inspect.Type:
    return msgspec.inspect.type_info(cls)


def _known_fields(value: object, schema: msgspec.inspect.Type, unknown: list[str]) -> object:
    """Return `value` without its null fields and its unknown fields.

    :param unknown: gets a message for each mapping that has fields which `schema` does not define
    """
    match schema, value:
        case msgspec.inspect.UnionType(types=[optional, _]), _:
            return _known_fields(value, optional, unknown)
        case msgspec.inspect.ListType(item_type=item_type), list(items):
            return [_known_fields(item, item_type, unknown) for item in items]
        case msgspec.inspect.StructType(fields=fields), dict(given):
            known = {field.encode_name: field.type for field in fields}
            if others := sorted(given.keys() - known):
                # A misplaced comma or a missing space can make YAML parse a secret as a mapping key without a value. To
                # avoid revealing a secret, quote the key only if it has a value and looks like a field name.
                shown = [f" {name!r}" for name in others if given[name] is not None and _FIELD_NAME.fullmatch(name)]
                unknown.append(f"unsupported field{','.join(shown[:5])} (supported: {', '.join(known)})")
            present = (name for name in known if given.get(name) is not None)
            return {name: _known_fields(given[name], known[name], unknown) for name in present}
    return value


class Extension(Section):
    """An entry of ``extensions``, which holds data for other programs."""

    name: str = ""
    extension: Any = None


class Config(Section):
    """The top level of one kubeconfig file.

    Clusters, contexts and users are validated only when they are used, so that a mistake in one context does not affect
    the other contexts.
    """

    api_version: str = msgspec.field(name="apiVersion", default="")
    kind: str = ""
    current_context: str = ""
    clusters: list[dict[str, Any]] = []
    contexts: list[dict[str, Any]] = []
    users: list[dict[str, Any]] = []
    preferences: dict[str, Any] = {}  # accepted but unused, because it only affects kubectl's output
    extensions: list[Extension] = []

    def __post_init__(self) -> None:
        if self.api_version not in ("", "v1") or self.kind not in ("", "Config"):
            raise ValueError("expected apiVersion v1 and kind Config")
        for field in ("clusters", "contexts", "users"):
            names = [entry.get("name") or "" for entry in getattr(self, field)]
            if not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
                raise ValueError(f"{field}: the names must be unique strings")


class Context(Section):
    """A context, which names a cluster, a user and a namespace. `Client.namespace` returns that namespace."""

    cluster: str = ""
    user: str = ""
    namespace: str = ""
    extensions: list[Extension] = []


class Cluster(Section):
    """The settings for connecting to a server and verifying its certificate."""

    server: str = ""
    tls_server_name: str = ""
    insecure_skip_tls_verify: bool = False
    certificate_authority: str = ""
    certificate_authority_data: str = ""
    proxy_url: str = ""
    disable_compression: bool = False
    api_version: str = ""  # accepted but unused: RKE1 still writes this field, which Kubernetes has removed
    extensions: list[Extension] = []

    def __post_init__(self) -> None:
        if not self.server:
            raise ValueError("server is required")


class ExecEnvVar(Section):
    """An environment variable of a credential plugin."""

    name: str = ""
    value: str = ""

    def __post_init__(self) -> None:
        if not self.name:
            raise ValueError("name is required")


class ExecConfig(Section, rename="camel"):
    """The configuration of a credential plugin (``user.exec``)."""

    api_version: str = ""
    command: str = ""
    args: list[str | None] = []
    env: list[ExecEnvVar] = []
    install_hint: str = ""
    provide_cluster_info: bool = False
    interactive_mode: str = ""

    def __post_init__(self) -> None:
        if not self.command:
            raise ValueError("command is required")
        if self.api_version not in (_EXEC_V1, _EXEC_V1BETA1):
            raise ValueError(f"apiVersion must be {_EXEC_V1} or {_EXEC_V1BETA1}")
        if self.api_version == _EXEC_V1BETA1 and not self.interactive_mode:
            self.interactive_mode = "IfAvailable"
        if self.interactive_mode not in ("Never", "IfAvailable", "Always"):
            raise ValueError("interactiveMode must be Never, IfAvailable or Always")


class AuthProvider(Section):
    """The ``auth-provider`` of a user. Auth providers are the predecessor of credential plugins."""

    name: str = ""
    config: dict[str, Any] = {}

    def __post_init__(self) -> None:
        if self.name != "oidc":
            raise ValueError("name must be oidc; exec plugins have replaced the other providers")


class User(Section):
    """The credentials of a user, and optionally another user to impersonate."""

    is_strict = True

    client_certificate: str = ""
    client_certificate_data: str = ""
    client_key: str = ""
    client_key_data: str = ""
    token: str = ""
    token_file: str = msgspec.field(name="tokenFile", default="")
    username: str = ""
    password: str = ""
    as_user: str = msgspec.field(name="as", default="")
    as_uid: str = ""
    as_groups: list[str] = []
    as_user_extra: dict[str, list[str] | None] = {}
    auth_provider: AuthProvider | None = None
    exec: ExecConfig | None = None
    extensions: list[Extension] = []

    def __post_init__(self) -> None:
        if (self.token or self.token_file) and (self.username or self.password):
            raise ValueError("a token cannot be combined with username and password")
        if self.exec and self.auth_provider:
            raise ValueError("exec cannot be combined with auth-provider")
        if (self.client_certificate or self.client_certificate_data) and not (self.client_key or self.client_key_data):
            raise ValueError("a client certificate needs client-key or client-key-data")
        if (self.as_uid or self.as_groups or self.as_user_extra) and not self.as_user:
            raise ValueError("as-uid, as-groups and as-user-extra need a user name in 'as'")

    @property
    def has_credentials(self) -> bool:
        """Whether the user has any way to authenticate."""
        certificate = self.client_certificate or self.client_certificate_data
        return any((certificate, self.token, self.token_file, self.username, self.auth_provider, self.exec))
