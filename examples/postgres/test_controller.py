"""Tests of the operator on a real PostgreSQL server. Run them with `pytest` in this folder."""

import glob
import os
import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import controller
import psycopg
import pytest
import yaml
from controller import CRDS, SECRET, SERVER, PostgresDatabase, PostgresRole, setup

from pysedna import TemporaryError
from pysedna.testing import FakeClient, reconcile_once, running_manager

ROLE, DATABASE = "default/shop", "default/orders"
ADMIN_PASSWORD, PASSWORD = "of-the-superuser", "change-this-password"


class Server:
    """A PostgreSQL server on loopback."""

    def __init__(self, port: int) -> None:
        self.port = port

    def connect(self, user: str = "postgres", password: str = ADMIN_PASSWORD, database: str = "postgres") -> Any:
        address = f"host=127.0.0.1 port={self.port} client_encoding=utf8"
        return psycopg.connect(address, user=user, password=password, dbname=database, autocommit=True)

    def run(self, statement: str) -> list[Any]:
        """Run a statement as the superuser, and return the first column of its result."""
        with self.connect() as connection:
            cursor = connection.execute(statement)
            return [row[0] for row in cursor] if cursor.description else []

    def names(self) -> list[str]:
        """Return the roles and databases that a new server does not have."""
        roles = self.run("SELECT rolname FROM pg_roles WHERE oid >= 16384")
        return sorted(roles + self.run("SELECT datname FROM pg_database WHERE oid >= 16384"))


@pytest.fixture(scope="session")
def started() -> Iterator[Server]:
    initdb = shutil.which("initdb") or max(glob.glob("/usr/lib/postgresql/*/bin/initdb"), default="")
    if not initdb:
        (pytest.fail if os.environ.get("REQUIRE_POSTGRESQL") else pytest.skip)("PostgreSQL is not installed")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        user = "nobody" if os.getuid() == 0 else None  # PostgreSQL does not run as root
        if user:
            shutil.chown(folder, user)
        Path(folder, "password").write_text(ADMIN_PASSWORD)

        def run(program: str, *arguments: str) -> None:
            command = [str(Path(initdb).with_name(program)), "--pgdata=data", *arguments]
            subprocess.run(command, cwd=folder, user=user, check=True)

        run("initdb", "--username=postgres", "--pwfile=password", "--auth=scram-sha-256", "--no-sync", "--no-locale")
        run("pg_ctl", "start", "--log=log", f"--options=-h 127.0.0.1 -p {port} -k '' -F")
        try:
            yield Server(port)
        finally:
            run("pg_ctl", "stop", "--mode=immediate")


@pytest.fixture
def server(started: Server) -> Server:
    """A server without roles and databases from earlier tests."""
    for statement in ("DROP DATABASE IF EXISTS", "DROP ROLE IF EXISTS"):
        for name in started.names():
            started.run(f'{statement} "{name}"')
    return started


@pytest.fixture
def client(server: Server, monkeypatch: pytest.MonkeyPatch) -> FakeClient:
    """A cluster with the Secret for the server, and with the objects of shop.yaml."""
    monkeypatch.setenv("PGSSLMODE", "disable")
    login = {"host": "127.0.0.1", "port": str(server.port), "username": "postgres", "password": ADMIN_PASSWORD}
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": SERVER._asdict()}
    client = FakeClient(secret | {"stringData": login}, kinds=CRDS)
    for obj in yaml.safe_load_all(Path(__file__).with_name("shop.yaml").read_text()):
        obj["metadata"]["namespace"] = "default"
        client.resource(obj["apiVersion"], obj["kind"]).create(obj)
    return client


def is_ready(obj: PostgresRole | PostgresDatabase | None) -> bool:
    return obj is not None and obj.status.is_true("Ready")


def reconcile(client: FakeClient, *keys: str) -> None:
    for key in keys:
        kind = "postgresdatabase" if key.endswith("/orders") else "postgresrole"
        reconcile_once(setup, client, key, name=f"test.{kind}.example.com")


def test_a_ready_database_can_be_used_by_its_owner(client: FakeClient, server: Server) -> None:
    with running_manager(setup, client):
        client.resource(PostgresDatabase).wait_until(DATABASE, is_ready, timeout=60)
    with server.connect("shop", PASSWORD, "orders") as connection:
        connection.execute("CREATE TABLE items ()")


def test_a_server_that_is_up_to_date_is_not_changed(client: FakeClient, server: Server) -> None:
    reconcile(client, ROLE, DATABASE)
    versions = "SELECT xmin::text FROM pg_authid UNION ALL SELECT xmin::text FROM pg_database"
    before = server.run(versions)
    reconcile(client, ROLE, DATABASE)
    assert server.run(versions) == before


@pytest.mark.parametrize(
    "change",
    [
        "ALTER ROLE shop NOLOGIN",
        "ALTER ROLE shop CONNECTION LIMIT 0",
        "ALTER ROLE shop PASSWORD 'other'",
        "ALTER DATABASE orders OWNER TO postgres",
        "DROP DATABASE orders",
    ],
)
def test_a_change_by_hand_is_undone(client: FakeClient, server: Server, change: str) -> None:
    reconcile(client, ROLE, DATABASE)
    server.run(change)
    reconcile(client, ROLE, DATABASE)
    with server.connect("shop", PASSWORD, "orders") as connection:
        connection.execute("CREATE SCHEMA only_the_owner_may")


def test_a_change_by_hand_is_noticed_without_an_event(
    client: FakeClient, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(controller, "POLL_SECONDS", 0.1)
    roles = client.resource(PostgresRole)
    with running_manager(setup, client):
        roles.wait_until(ROLE, is_ready, timeout=60)
        before = roles.get(ROLE).status.password_fingerprint
        server.run("ALTER ROLE shop PASSWORD 'other'")
        roles.wait_until(ROLE, lambda role: role is not None and role.status.password_fingerprint != before, timeout=60)
    server.connect("shop", PASSWORD).close()


def test_a_new_password_in_the_secret_reaches_the_server(client: FakeClient, server: Server) -> None:
    reconcile(client, ROLE)
    client.resource(SECRET).patch("default/shop-password", {"stringData": {"password": "it's 100% new"}})
    reconcile(client, ROLE)
    server.connect("shop", "it's 100% new").close()


def test_a_role_is_dropped_after_its_database(client: FakeClient, server: Server) -> None:
    reconcile(client, ROLE, DATABASE)
    client.resource(PostgresRole).delete(ROLE)
    client.resource(PostgresDatabase).delete(DATABASE)
    with pytest.raises(TemporaryError, match="owner of database orders"):
        reconcile(client, ROLE)
    reconcile(client, DATABASE, ROLE)
    assert server.names() == []
    assert not client.resource(PostgresRole).list().items


@pytest.mark.parametrize(
    ("statement", "kind", "key"),
    [("CREATE ROLE shop", PostgresRole, ROLE), ("CREATE DATABASE orders", PostgresDatabase, DATABASE)],
)
def test_what_someone_else_has_created_is_neither_changed_nor_dropped(
    client: FakeClient, server: Server, statement: str, kind: type[Any], key: str
) -> None:
    server.run(statement)
    with pytest.raises(TemporaryError, match="was not created for this object"):
        reconcile(client, ROLE, DATABASE)
    client.resource(kind).delete(key)
    reconcile(client, key)
    assert client.resource(kind).list().items == []
    assert statement.split()[-1] in server.names()


def test_an_object_in_another_namespace_cannot_drop_a_database(client: FakeClient, server: Server) -> None:
    def create(kind: Any, namespace: str, name: str, **fields: object) -> None:
        client.resource(kind).create({"metadata": {"name": name, "namespace": namespace}, **fields})

    ours, theirs = "team-9588", "team-14803"  # a hash that fits into an OID could not tell their keys apart
    create(SECRET, ours, "login", stringData={"password": PASSWORD})
    create(PostgresRole, ours, "shop", spec={"passwordSecret": "login"})
    for namespace in (ours, theirs):
        create(PostgresDatabase, namespace, "orders", spec={"owner": "shop"})
    with pytest.raises(TemporaryError, match=f"waiting for the PostgresRole {theirs}"):
        reconcile(client, f"{ours}/shop", f"{ours}/orders", f"{theirs}/orders")
    client.resource(PostgresDatabase).delete(f"{theirs}/orders")
    reconcile(client, f"{theirs}/orders")
    assert "orders" in server.names()


def test_a_reconcile_does_not_keep_waiting_for_the_lock_of_a_user(client: FakeClient, server: Server) -> None:
    reconcile(client, ROLE)
    client.resource(PostgresRole).patch(ROLE, {"spec": {"connectionLimit": 7}})
    with server.connect("shop", PASSWORD) as connection, connection.transaction():
        connection.execute("ALTER ROLE shop PASSWORD 'other'")
        with pytest.raises(TemporaryError, match="lock timeout"):
            reconcile(client, ROLE)


def test_a_database_waits_for_its_owner_and_keeps_other_roles_out(client: FakeClient, server: Server) -> None:
    with pytest.raises(TemporaryError, match="waiting for the PostgresRole default/shop"):
        reconcile(client, DATABASE)
    reconcile(client, ROLE, DATABASE)
    server.run("CREATE ROLE other LOGIN PASSWORD 'other'")
    with pytest.raises(psycopg.OperationalError, match="permission denied"):
        server.connect("other", "other", "orders")


def test_ready_names_the_server_and_the_user_that_was_rejected(client: FakeClient) -> None:
    client.resource(SECRET).patch(SERVER, {"stringData": {"password": "a-wrong-password"}})
    with pytest.raises(TemporaryError):
        reconcile(client, ROLE)
    [ready] = client.resource(PostgresRole).get(ROLE).status.conditions
    assert '"127.0.0.1"' in ready.message
    assert 'password authentication failed for user "postgres"' in ready.message
