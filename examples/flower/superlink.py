"""The aggregation worker: starts a SuperLink, runs the Flower app in this folder once, and exits with its result."""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from sedna_worker import settings

HOST, PORT = settings.agg_bind_ip, settings.agg_bind_port


def is_listening() -> bool:
    """Whether the SuperLink accepts connections."""
    try:
        socket.create_connection((HOST, PORT)).close()
    except OSError:
        return False
    return True


home = os.environ["FLWR_HOME"] = tempfile.mkdtemp(dir=Path.cwd())
Path(home, "config.toml").write_text(f'[superlink.job]\naddress = "{HOST}:{PORT}"\ninsecure = true\n')
options = ["--insecure", "--disable-runtime-dependency-installation", "--host", HOST, "--port", str(PORT)]
superlink = subprocess.Popen(["flower-superlink", *options])
try:
    while not is_listening():
        if superlink.poll() is not None:
            sys.exit(f"the SuperLink exited with code {superlink.returncode}")
        time.sleep(0.2)
    # `flwr run` exits with 0 even if the run fails, so ask for its status.
    subprocess.run(["flwr", "run", Path(__file__).parent, "job", "--stream"], check=True)
    (run,) = json.loads(subprocess.check_output(["flwr", "list", "job", "--format", "json"]))["runs"]
finally:
    superlink.terminate()
if run["status"] != "finished:completed":
    sys.exit(f"the run ended as {run['status']}: {run['status-details']}")
