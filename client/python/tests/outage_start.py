"""Start the README's service during outages: python outage_start.py URL README"""

from __future__ import annotations

import contextlib
import logging
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Callable
from unittest import mock
from urllib.parse import urlsplit

import doozer
from doozer import _mirror

URL = sys.argv[1]
SERVICE = next(block for block in re.findall(r"(?s)```python\n(.*?)```", Path(sys.argv[2]).read_text()) if "class Shop" in block)
# The service gets a shorter timeout and drain, to keep this check quick.
QUICK_SERVICE = SERVICE.replace("from_file()", "from_file(timeout=2)").replace("drain(2)", "drain(0)")


class Relay:
    """An address of the node that closes each connection while is_down is true."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url, self.is_down = f"http://127.0.0.1:{self.listener.getsockname()[1]}", True
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        """Serve each connection in a thread."""
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client: socket.socket) -> None:
        """Connect a client to the node."""
        with client:
            if not self.is_down:
                with socket.create_connection(("127.0.0.1", urlsplit(URL).port or 0)) as node:
                    threading.Thread(target=copy, args=(node, client), daemon=True).start()
                    copy(client, node)


def copy(source: socket.socket, sink: socket.socket) -> None:
    """Copy one direction of a connection."""
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            sink.sendall(data)
        sink.shutdown(socket.SHUT_RDWR)


def until(is_met: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not is_met():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.02)


def fetch(address: str) -> bytes:
    """Return the service's answer."""
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/") as answer:
        return bytes(answer.read())


@contextlib.contextmanager
def run_service(folder: str) -> Iterator[Any]:
    """Run the service, yield the lines of its output, and stop it with SIGTERM."""
    command, env = [sys.executable, "-c", QUICK_SERVICE, "127.0.0.1", "0"], {**os.environ, "DOOZER_URI": relay.url}
    with subprocess.Popen(command, cwd=folder, env=env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True) as service:
        try:
            yield service.stdout
        finally:
            service.terminate()
    assert service.returncode == 0


def check_service(folder: str) -> None:
    """Without copies the service waits, and with copies it serves at once. In both cases it is listed after the outage."""
    admin.commit(doozer.put("/config/greeting", "old"), doozer.put("/services/stock/a", "a:1"))
    with run_service(folder) as lines:
        assert next(lines).startswith("waiting for the cluster")
        relay.is_down = False
        address = next(line for line in lines if line.startswith("serving")).split()[-1]
        assert fetch(address) == b"old from 1 stocks"
        until(lambda: admin.walk("/services/shop/" + address).files)

    relay.is_down = True
    admin.set("/config/greeting", "new")
    with run_service(folder) as lines:
        address = next(lines).split()[-1]
        assert fetch(address) == b"old from 1 stocks"
        relay.is_down = False
        until(lambda: fetch(address) == b"new from 1 stocks" and admin.walk("/services/shop/" + address).files)


def check_overlap(folder: str) -> None:
    """Only the first mirror waits for the whole time. After the outage, a mirror does so again."""
    relay.is_down = True
    loads = mock.patch.object(_mirror.BaseMirror, "_load_in_time", autospec=True, side_effect=_mirror.BaseMirror._load_in_time)
    with doozer.Client(relay.url, timeout=60) as db, loads as loaded:
        config = db.mirror("/config/**", save=folder + "/config.copy.json", wait=0.5)
        assert db.discover("stock", save=folder + "/stock.copy.json", wait=0.5).active
        relay.is_down = False
        until(lambda: config.problem is None)
        db.mirror("/config/**", save=folder + "/config.copy.json", wait=0.5)
    assert [call.args[1] for call in loaded.call_args_list] == [0.5, _mirror.LEAST_WAIT, 0.5]


logging.getLogger("doozer").setLevel(logging.ERROR)
relay = Relay()
with doozer.Client(URL, timeout=60) as admin, tempfile.TemporaryDirectory() as temporary, relay.listener:
    check_service(temporary)
    check_overlap(temporary)
print("all is well")
