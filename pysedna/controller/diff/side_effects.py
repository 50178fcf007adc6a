"""Recognizes side effects in Python's audit events, for `pysedna diff` and for `assert_converges`.

Audit events show what Python code does, and not what a C library does. Code can also evade them deliberately, so a
guard that relies on them prevents accidents, but is not a sandbox.
"""

from collections.abc import Mapping
from typing import Any

LOOKUP = "socket.getaddrinfo"
CONNECTIONS = frozenset({"socket.connect", "socket.sendto", "socket.sendmsg"})
PROGRAMS: Mapping[str, tuple[int | None, int | None]] = {
    "subprocess.Popen": (1, 3),
    "_posixsubprocess.fork_exec": (1, None),
    "os.system": (0, None),
    "os.exec": (1, 2),
    "os.posix_spawn": (1, 2),
    "os.fork": (None, None),
    "os.forkpty": (None, None),
}
"""The events that start a program, each with the indexes of the command line and the environment in its arguments."""

# Nothing tells from outside whether compiled code is going to connect, so we list the packages whose purpose that is.
COMPILED_CLIENTS = frozenset(
    {
        *("MySQLdb", "_mysql_connector", "mariadb", "psqlpy", "psycopg", "psycopg2"),
        *("cx_Oracle", "hdbcli", "ibm_db", "mssql_python", "oracledb", "pymssql", "pyodbc"),
        *("aerospike", "couchbase", "glide", "pylibmc", "confluent_kafka", "pulsar", "zmq"),
        *("curl_cffi", "grpc", "obstore", "pycurl", "uvloop", "winloop"),
        *("bonsai", "ldap", "libvirt", "pygit2", "pylibsshext", "rados", "ssh2"),
    }
)


def compiled_client(event: str, arguments: tuple[Any, ...]) -> str | None:
    """Return the name of a package that connects from compiled code, if the event imports that package."""
    package = arguments[0].partition(".")[0] if event == "import" else None
    return package if package in COMPILED_CLIENTS else None


def describe_address(address: object) -> str:
    """Return the address of a socket as HOST:PORT, or as the path of a Unix socket."""
    return f"{address[0]}:{address[1]}" if isinstance(address, tuple) else str(address)
