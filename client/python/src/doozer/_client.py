"""Files, transactions and watches."""

from __future__ import annotations

import base64
import builtins
import json
import numbers
import ssl
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from ._errors import NotFound, TooLate, Unavailable, error_of
from ._health import HealthCheck
from ._nodes import Nodes, check_path, file_url
from ._values import ANY, Value, condition, decode, encode
from ._watch import Change, Watch, check_glob

if TYPE_CHECKING:
    from ._mirror import Mirror
    from ._session import Leader, Registration, Session

Step = dict[str, Any]


class File(NamedTuple):
    """A file with its value and revision."""

    path: str
    value: bytes
    rev: int

    @property
    def text(self) -> str:
        """The value as text, without a byte order mark. Line ends stay: most editors, and echo, add one at the end."""
        return decode(self.value)


class Walk(NamedTuple):
    """Files, as they were at a revision of the whole store."""

    files: list[File]
    rev: int


class Entry(NamedTuple):
    """An entry of a directory: a file, or another directory."""

    name: str
    is_dir: bool
    rev: int


def check(path: str, rev: int) -> Step:
    """A step of a transaction that requires this revision of a file. 0: the file does not exist. -1: it exists."""
    return {"op": "check", "path": path, "rev": rev}


def put(path: str, value: Value, rev: int = ANY) -> Step:
    """A step that sets a file which is not newer than rev."""
    return {"op": "set", "path": path, "rev": rev, "base64": base64.b64encode(encode(value)).decode()}


def put_persistent(path: str, value: Value, rev: int = ANY) -> Step:
    """A step that sets a file as put does. Afterwards neither a session nor a lifetime deletes it."""
    return {**put(path, value, rev), "op": "set-persistent"}


def delete(path: str, rev: int = ANY) -> Step:
    """A step that deletes a file which is not newer than rev."""
    return {"op": "del", "path": path, "rev": rev}


class Client:
    """A client of a cluster.

    urls are the addresses of the nodes' web pages, as a list or with commas between them. secret is a secret of the
    cluster, or of a user as in deploy:secret; the text of a secret file will do. tls is the context for https, by default with the
    authorities of this machine. timeout is how many seconds a request may take, with all its attempts.
    """

    def __init__(
        self,
        urls: str | Sequence[str],
        secret: Value | None = None,
        tls: ssl.SSLContext | None = None,
        timeout: float = 10.0,
    ) -> None:
        if not isinstance(timeout, numbers.Real) or not timeout > 0:
            raise ValueError("timeout is a number of seconds above 0")
        self.nodes = Nodes(urls, secret, tls)
        self.timeout = timeout

    def get(self, path: str, rev: int | None = None, local: bool = False) -> File:
        """Return a file. It has every write that any node has acknowledged, unless local, or at the revision rev."""
        query = {"rev": rev, "local": 1 if local else None}
        try:
            answer = self.nodes.ask("GET", file_url("/v1/files", path), query, timeout=self.timeout)
        except NotFound as why:
            raise NotFound(f"{path}: {why.detail}", why.code, why.status) from None
        if answer.rev is None:
            raise error_of(409, "ISDIR", f"{path} is a directory")
        return File(path, answer.body, answer.rev)

    def list(self, path: str = "/") -> builtins.list[Entry]:
        """Return the entries of a directory, and none if it does not exist."""
        entries: list[Entry] = []
        after, rev = None, None
        while True:
            try:
                answer = self.nodes.ask("GET", file_url("/v1/files", path), {"after": after, "rev": rev}, timeout=self.timeout)
            except NotFound:
                return entries
            if answer.rev is not None:
                raise error_of(409, "NOTDIR", f"{path} is a file")
            told = answer.json()
            entries += [Entry(e["name"], "len" not in e, e.get("rev", 0)) for e in told["entries"]]
            after, rev = told.get("next"), told["rev"]
            if after is None:
                return entries

    def set(self, path: str, value: Value, rev: int | None = None, durable: bool = False) -> int:
        """Set a file, and return its new revision.

        With rev, the file must have exactly that revision, or not exist if rev is 0; otherwise the error is Mismatch. With
        durable, the call returns when the write is on disk at a majority.
        """
        query = {"durable": 1 if durable else None}
        url = file_url("/v1/files", path)
        answer = self.nodes.ask("PUT", url, query, encode(value), condition(rev), self.timeout, repeatable=False)
        return int(answer.json()["rev"])

    def delete(self, path: str, rev: int | None = None) -> int:
        """Delete a file, and return the revision of that. Without rev it is no error if there is no such file."""
        url = file_url("/v1/files", path)
        answer = self.nodes.ask("DELETE", url, None, None, condition(rev), self.timeout, repeatable=rev is None)
        return int(answer.json()["rev"])

    def commit(self, *steps: Step) -> int:
        """Do all steps at one revision, or none. See check, put, put_persistent and delete."""
        return self.send(steps, repeatable=False)

    def send(self, steps: Sequence[Step], repeatable: bool, timeout: float | None = None) -> int:
        """Send a transaction. One that is repeatable may be done twice if an answer is lost."""
        body = json.dumps({"steps": steps}).encode()
        headers = {"Content-Type": "application/json"}
        answer = self.nodes.ask("POST", "/v1/txn", None, body, headers, timeout or self.timeout, repeatable)
        return int(answer.json()["rev"])

    def walk(self, glob: str = "/**") -> Walk:
        """Return the files that match glob, and the revision at which they were so. To follow them, watch from the next revision on."""
        check_glob(glob)
        files: list[File] = []
        after, rev = None, None
        while True:
            answer = self.nodes.ask("GET", "/v1/walk", {"glob": glob, "after": after, "rev": rev}, timeout=self.timeout)
            told = answer.json()
            after, rev = told.get("next"), int(told["rev"])
            for file in told["files"]:
                value = bytes.fromhex(file["hex"]) if "hex" in file else file.get("text", "").encode()
                if file.get("cut"):  # this is only the beginning
                    value = self.get(file["path"], rev).value
                files.append(File(file["path"], value, file["rev"]))
            if after is None:
                return Walk(files, rev)

    def watch(self, glob: str = "/**", rev: int | None = None) -> Watch:
        """Return every change of the files that match glob, from the revision rev on, or from this call on, as an iterator.

        It continues at another node when one fails, and leaves out nothing. The error TooLate means that no node has the next
        change any more, or that the cluster has recovered in a way that this watch cannot cross. Then read the files again,
        or use follow, which does that.
        """
        return Watch(self, glob, rev)

    def follow(self, glob: str = "/**") -> Iterator[Change]:
        """Yield every file that matches glob, as a change, and then each change. It does not end by itself, and waits during an outage.

        If the nodes no longer have all changes, as after a long outage, it yields the difference that these have made.
        """
        known: dict[str, int] | None = None
        while True:
            try:
                files, rev = self.walk(glob)
                now = {file.path: file.rev for file in files}
                yield from [Change(path, None, rev) for path in known or {} if path not in now]
                yield from [Change(*file) for file in files if (known or {}).get(file.path) != file.rev]
                known = now
                with Watch(self, glob, rev + 1, seen=rev) as changes:
                    for change in changes:
                        if change.value is None:
                            known.pop(change.path, None)
                        else:
                            known[change.path] = change.rev
                        yield change
            except TooLate:
                pass  # read the files again
            except Unavailable:
                if known is None:
                    raise

    def mirror(self, glob: str = "/**") -> Mirror:
        """Return a live copy of the files that match glob, once it is complete. Use it in a with statement, or close it."""
        from ._mirror import Mirror

        return Mirror(self, glob)

    def session(self, lease: int | None = None, label: str = "") -> Session:
        """Begin a session, to which files and locks can belong. Use it in a with statement, or close it.

        lease is how many seconds it lives after its last renewal, up to a day, in place of the cluster's lease. label says to
        people whose session it is; by default the program, its process id and the machine.
        """
        from ._session import Session

        return Session(self, lease, label)

    def register(self, service: str, name: str, value: Value, check: HealthCheck | None = None) -> Registration:
        """Keep the file <service>/<name> with a value, such as an address, until the registration is closed.

        With a health check, the file exists only while the service is healthy.
        """
        from ._session import Registration

        check_path(service)
        if check is not None and not isinstance(check, HealthCheck):
            raise TypeError(f"check is a HealthCheck, as in HealthCheck.http(url), not {type(check).__name__}")

        return Registration(self, service.rstrip("/") + "/" + name, encode(value), check)

    def leader(self, path: str) -> Leader | None:
        """Return the leader of an election, or None."""
        from ._session import read_leader

        return read_leader(self, path, None)

    def leaders(self, path: str) -> Iterator[Leader | None]:
        """Yield the leader of an election, and each new one. None means that there is none."""
        from ._session import read_leader

        now = read_leader(self, path, None)
        while True:
            yield now
            before = now
            while now == before:
                try:
                    now = read_leader(self, path, before.token if before else 0)
                except Unavailable:
                    continue
