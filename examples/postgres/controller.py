"""Manages the roles and databases of a PostgreSQL server. See README.md."""

import base64
import hashlib
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated, Any

import msgspec
import psycopg
from psycopg import errors
from psycopg.sql import SQL, Identifier

from pysedna import (
    Context,
    CustomResource,
    Manager,
    Object,
    ObjectKey,
    Result,
    Status,
    TemporaryError,
    Watch,
    crd,
    named_by,
)

SECRET = ("v1", "Secret")
# This Secret is not in the namespace of the objects. There, users could read the password of the superuser. And the
# deletion of a namespace would remove the Secret while `finalize` still needs it.
SERVER = ObjectKey("postgres-system", "server")
POLL_SECONDS, RETRY_SECONDS = 60.0, 10.0
type Connection = psycopg.AsyncConnection[tuple[Any, ...]]


class PostgresRoleSpec(msgspec.Struct, rename="camel"):
    password_secret: Annotated[str, msgspec.Meta(pattern=r"^[a-z0-9][a-z0-9.-]*$")]
    """The name of a Secret with the key `password`."""
    connection_limit: Annotated[int, msgspec.Meta(ge=-1, le=100_000)] = -1
    """How many connections the role may have; -1 means no limit."""


class PostgresRoleStatus(Status):
    password_fingerprint: str = ""
    """Changes when the Secret or the password on the server changes. It reveals nothing about the password."""


class PostgresRole(CustomResource):
    """A role that can log in. It has the name of this object."""

    api_version = "example.com/v1"
    spec: PostgresRoleSpec
    status: PostgresRoleStatus


class PostgresDatabaseSpec(msgspec.Struct):
    owner: Annotated[str, msgspec.Meta(pattern=r"^[a-z0-9][a-z0-9.-]*$")]
    """The name of a PostgresRole in the same namespace."""


class PostgresDatabase(CustomResource):
    """A database with the name of this object. Deleting the object drops the database with all its data."""

    api_version = "example.com/v1"
    spec: PostgresDatabaseSpec
    status: Status


CRDS = [crd(kind, max_name_length=63) for kind in (PostgresRole, PostgresDatabase)]  # PostgreSQL cuts longer names off


# Secrets and connections


async def read_secret(context: Context, key: ObjectKey) -> Object:
    if (secret := await context.get_async(SECRET, key)) is None:
        raise TemporaryError(f"the Secret {key} does not exist", delay=RETRY_SECONDS)
    return secret


def value_of(secret: Object, name: str, default: str = "") -> str:
    if not (value := base64.b64decode(secret.get("data", {}).get(name, "")).decode() or default) or "\0" in value:
        raise TemporaryError(f"the Secret {secret.key} has no valid key {name}", delay=RETRY_SECONDS)
    return value


@asynccontextmanager
async def connect(context: Context) -> AsyncIterator[Connection]:
    """Connect as the superuser. Each reconcile has its own connection, so new credentials need no restart."""
    secret = await read_secret(context, SERVER)
    try:
        async with await psycopg.AsyncConnection.connect(
            host=value_of(secret, "host"),
            port=value_of(secret, "port", "5432"),
            user=value_of(secret, "username"),
            password=value_of(secret, "password"),
            dbname=value_of(secret, "database", "postgres"),
            sslmode=os.environ.get("PGSSLMODE", "verify-full"),
            client_encoding="utf8",
            connect_timeout=10,
            options="-c lock_timeout=1s",  # otherwise a user's open transaction could occupy a worker
            autocommit=True,
        ) as connection:
            yield connection
    except (psycopg.OperationalError, errors.DependentObjectsStillExist) as error:
        # The server is down, a database is in use, or a role still owns a database. None of these is a bug.
        raise TemporaryError(" ".join(str(error).split()), delay=RETRY_SECONDS) from error


# The server may have other roles and databases. We mark each one when we create it, and touch no other.


def comment_for(key: ObjectKey) -> str:
    """Return the mark of a role."""
    return f"managed by the Kubernetes object {key}"


def marker_for(key: ObjectKey) -> str:
    """Return the name of the role that marks a database. The database is created with the ID (OID) of that role.

    A comment would not do. The database's owner can change the comment, and a crash could come between CREATE DATABASE
    and COMMENT, because the two statements cannot share a transaction. The name has a space, unlike any PostgresRole.
    """
    return f"marker {hashlib.sha256(str(key).encode()).hexdigest()[:56]}"


def not_ours(what: str) -> TemporaryError:
    return TemporaryError(f"the {what} exists, but was not created for this object", delay=POLL_SECONDS)


class StoredRole(msgspec.Struct):
    oid: int
    comment: str | None
    can_login: bool
    connection_limit: int
    password_hash: str | None


class StoredDatabase(msgspec.Struct):
    marker: str
    """The role that has the same OID as the database."""
    owner: str


async def find_role(connection: Connection, name: str) -> StoredRole | None:
    columns = "oid, shobj_description(oid, 'pg_authid'), rolcanlogin, rolconnlimit, rolpassword"
    row = await (await connection.execute(f"SELECT {columns} FROM pg_authid WHERE rolname = %s", [name])).fetchone()
    return StoredRole(*row) if row else None


async def find_database(connection: Connection, name: str) -> StoredDatabase | None:
    columns = "pg_get_userbyid(oid), pg_get_userbyid(datdba)"
    row = await (await connection.execute(f"SELECT {columns} FROM pg_database WHERE datname = %s", [name])).fetchone()
    return StoredDatabase(*row) if row else None


# Roles


def fingerprint(secret: Object, stored: StoredRole | None) -> str:
    """Identify a Secret's version together with the server's hash of the password, which has a random salt."""
    parts = secret.uid, secret.resource_version, stored and stored.password_hash
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:32]


async def reconcile_role(role: PostgresRole, context: Context) -> Result | None:
    if context.dry_run:
        return None  # `pysedna diff` can hold back only the writes to Kubernetes
    secret = await read_secret(context, ObjectKey(role.namespace, role.spec.password_secret))
    password, name, limit = value_of(secret, "password"), Identifier(role.name), role.spec.connection_limit
    async with connect(context) as connection, connection.transaction():
        if (stored := await find_role(connection, role.name)) is None:
            await connection.execute(SQL("CREATE ROLE {}").format(name))
            await connection.execute(SQL("COMMENT ON ROLE {} IS {}").format(name, comment_for(role.key)))
        elif stored.comment != comment_for(role.key):
            raise not_ours(f"role {role.name}")
        if stored is None or not stored.can_login or stored.connection_limit != limit:
            await connection.execute(SQL("ALTER ROLE {} LOGIN CONNECTION LIMIT {}").format(name, limit))
            context.log.info("set the options of the role")
        if role.status.password_fingerprint != fingerprint(secret, stored):
            # Send a hash, because the server may log its statements.
            hashed = connection.pgconn.encrypt_password(password.encode(), role.name.encode(), b"scram-sha-256")
            await connection.execute(SQL("ALTER ROLE {} PASSWORD {}").format(name, hashed.decode()))
            role.status.password_fingerprint = fingerprint(secret, await find_role(connection, role.name))
            context.log.info("set the password of the role")
    return Result(requeue_after=POLL_SECONDS)  # PostgreSQL sends no events, so look for changes by hand regularly


async def finalize_role(role: PostgresRole, context: Context) -> None:
    async with connect(context) as connection:
        if (stored := await find_role(connection, role.name)) and stored.comment == comment_for(role.key):
            await connection.execute(SQL("DROP ROLE {}").format(Identifier(role.name)))


# Databases


async def create_database(connection: Connection, key: ObjectKey) -> None:
    while (marker := await find_role(connection, marker_for(key))) is None:
        await connection.execute(SQL("CREATE ROLE {} NOLOGIN").format(Identifier(marker_for(key))))
    await connection.execute(SQL("CREATE DATABASE {} OID {}").format(Identifier(key.name), marker.oid))


async def reconcile_database(database: PostgresDatabase, context: Context) -> Result | None:
    if context.dry_run:
        return None
    name, owner = Identifier(database.name), ObjectKey(database.namespace, database.spec.owner)
    async with connect(context) as connection:
        if (role := await find_role(connection, owner.name)) is None or role.comment != comment_for(owner):
            raise TemporaryError(f"waiting for the PostgresRole {owner}", delay=RETRY_SECONDS)
        if (stored := await find_database(connection, database.name)) is None:
            await create_database(connection, database.key)
        elif stored.marker != marker_for(database.key):
            raise not_ours(f"database {database.name}")
        if stored is None or stored.owner != owner.name:
            await connection.execute(SQL("REVOKE ALL ON DATABASE {} FROM PUBLIC").format(name))  # keep other roles out
            await connection.execute(SQL("ALTER DATABASE {} OWNER TO {}").format(name, Identifier(owner.name)))
            context.log.info("set the owner of the database")
    return Result(requeue_after=POLL_SECONDS)


async def finalize_database(database: PostgresDatabase, context: Context) -> None:
    async with connect(context) as connection:
        if (stored := await find_database(connection, database.name)) and stored.marker == marker_for(database.key):
            await connection.execute(SQL("DROP DATABASE {}").format(Identifier(database.name)))
        await connection.execute(SQL("DROP ROLE IF EXISTS {}").format(Identifier(marker_for(database.key))))


def setup(manager: Manager) -> None:
    passwords = Watch(SECRET, named_by("spec.passwordSecret"), metadata_only=True)
    owners = Watch(PostgresRole, named_by("spec.owner"))
    manager.reconciler(PostgresRole, reconcile_role, finalize=finalize_role, watches=[passwords], workers=4, timeout=30)
    manager.reconciler(
        PostgresDatabase, reconcile_database, finalize=finalize_database, watches=[owners], workers=4, timeout=30
    )
    manager.permit(SECRET, "get")  # the watch has only the metadata, so the values are read from the API server
