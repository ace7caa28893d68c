"""The Python services of TestProgramsHeal. startHealingDrivers describes the calls. The first line of output is the address."""

from __future__ import annotations

import http.server
import os
import ssl
import threading
from pathlib import Path
from unittest import mock
from urllib.parse import parse_qsl, urlsplit

import doozer

environment = threading.Lock()  # held while the environment is that of one service
TIMEOUT = 60  # seconds, for a busy machine


def connect(query: dict[str, str], variables: list[str]) -> doozer.Client:
    """Return a client that has its secret from the variables, or else from the code."""
    if not variables:
        tls = ssl.create_default_context(cadata=Path(query["ca"]).read_text()) if "ca" in query else None
        return doozer.Client(query["url"], query["secret"], tls, TIMEOUT)
    with environment, mock.patch.dict(os.environ, [pair.split("=", 1) for pair in variables]):
        return doozer.Client.from_file(timeout=TIMEOUT)


def describe(error: Exception | None) -> str:
    """Return an error as the table has it."""
    return f"denied: {error}" if isinstance(error, doozer.Denied) else str(error or "")


class Service:
    """A client with a mirror, a discovery, a registration and a loop over leaders."""

    def __init__(self, query: dict[str, str], variables: list[str]) -> None:
        """Start all parts."""
        self.db, self.folder, self.leader = connect(query, variables), query["dir"], ""
        self.mirror = self.db.mirror(self.folder + "*")
        self.servers = self.db.discover(query["service"])
        self.registration = self.db.register(query["service"], query["id"], "127.0.0.1:80")
        threading.Thread(target=self.observe, daemon=True).start()

    def observe(self) -> None:
        """Follow the leaders."""
        for leader in self.db.leaders(self.folder + "boss"):
            self.leader = leader.value.decode() if leader else ""

    def call(self, name: str) -> str:
        """Return the result of a call."""
        if name == "problem":
            return describe(self.mirror.problem)
        if name == "get":
            return self.db.get(self.folder + "value").text
        if name == "try":
            with mock.patch.object(self.db, "timeout", 1):
                return self.call("get")
        marker = "".join(server.host for server in self.servers.instances if server.name == "marker")
        return f"mirror={self.mirror[self.folder + 'value'].text} discovery={marker} leader={self.leader}"


services: dict[str, Service] = {}


class Handler(http.server.BaseHTTPRequestHandler):
    """Answers with the result of a call, or with its error."""

    def do_POST(self) -> None:
        """Do one call."""
        pairs = parse_qsl(urlsplit(self.path).query)
        query, text = dict(pairs), ""
        key = query["dir"] + query["id"]
        try:
            if query["call"] == "open":
                services[key] = Service(query, [value for name, value in pairs if name == "env"])
            else:
                text = services[key].call(query["call"])
        except Exception as why:  # noqa: BLE001 the test shows it
            text = describe(why)
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(text.encode())


class Server(http.server.ThreadingHTTPServer):
    """A server at which all rows can arrive at once."""

    request_queue_size = 128


with Server(("127.0.0.1", 0), Handler) as server:
    print(f"http://127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
