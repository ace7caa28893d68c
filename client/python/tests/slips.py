"""Try the public calls with the slips that their signatures allow: python slips.py URL

Each slip gives an error or one warning, also when it is repeated. The right calls give neither.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import logging
import ssl
import subprocess
import sys
import threading
import time
import warnings
from collections.abc import Iterator
from datetime import timedelta
from logging.handlers import BufferingHandler
from types import SimpleNamespace
from typing import Any, Callable
from unittest import mock

import doozer
from doozer import DoozerError, HealthCheck, _slips, put

URL = sys.argv[1]
LOG = BufferingHandler(10_000)
WARNING = None  # in the place of an error's type


class Scene:
    """A client with a session. The cluster has the files /dir/sub/file, /file and /services/www/a."""

    def __init__(self, db: Any) -> None:
        self.db, self.session = db, db.session()

    def register(self, service: str = "/services/api", name: Any = "a", value: Any = "a:1", **options: Any) -> Any:
        """Register a server, and close that."""
        with self.db.register(service, name, value, **options) as server:
            return server

    def register_until(self, run: Callable[..., object], path: str = "/services/api/a") -> None:
        """Register a server with a health check, until the first result is at a path."""
        with self.db.register("/services/api", "a", "a:1", check=HealthCheck(run, timeout=60)):
            wait_until(lambda: any(b"no check" not in file.value for file in self.db.walk(path).files))

    def register_sick(self, result: object) -> None:
        """Register a server whose health check has a failing result. Each registration logs its own warning, so the log keeps the last."""
        LOG.flush()
        self.register_until(lambda _: result, "/ctl/unhealthy/services/api/a")
        wait_until(lambda: LOG.buffer)

    def drain(self, seconds: float | timedelta) -> None:
        """Drain a server without the wait. It leaves the list even if the time is wrong."""
        server = self.db.register("/services/api", "a", "a:1")
        with mock.patch.object(type(server._runtime), "sleep", mock.AsyncMock()):
            try:
                server.drain(seconds)
            finally:
                assert not self.db.walk("/services/api").files

    def lock(self, timeout: Any = None) -> Any:
        """Take a lock, and release it."""
        with self.session.lock("/lock", timeout) as lock:
            return lock


def wait_until(is_met: Callable[[], object]) -> None:
    """Wait for a condition."""
    end = time.monotonic() + 60
    while not is_met():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.005)


def closed(thing: Any) -> Any:
    """Return something after its close."""
    thing.close()
    return thing


def enter(thing: Any) -> None:
    """Use something in a with statement."""
    with thing:
        pass


async def async_check(_: object) -> bool:
    """A check that needs an event loop."""
    return False


def generator_check(_: object) -> Iterator[bool]:
    """A check whose body never runs."""
    yield False


# The slip, the call, the type of its error, and a part of the error or the warning.
SLIPS: list[tuple[str, Callable[[Scene], object], type[Exception] | None, str]] = [
    ("an address without a scheme", lambda _: doozer.Client("10.0.0.1:8080"), ValueError, "as in http://"),
    ("a client file for an address", lambda _: doozer.Client("web.client"), ValueError, "not the address"),
    ("a timeout for a secret", lambda _: doozer.Client(URL, 5), TypeError, "a secret is"),
    ("a path for a TLS context", lambda _: doozer.Client(URL.replace("http", "https"), tls="ca.pem"), TypeError, "SSLContext"),
    ("TLS with a plain address", lambda _: doozer.Client(URL, tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)), ValueError, "not encrypted"),
    # Globs and paths
    ("a directory with a slash", lambda s: s.db.walk("/dir/"), DoozerError, "bad path"),
    ("a neighbor of a mirror's path", lambda s: s.db.mirror("/flags").get("/flags2"), DoozerError, "can never have '/flags2'"),
    ("one star for two", lambda s: s.db.mirror("/dir/*").get("/dir/sub/file"), DoozerError, "can never have"),
    ("a path outside many stars", lambda s: s.db.mirror("/*/*/*").get("/a/b/c/d"), DoozerError, "can never have"),
    ("an empty glob for walk", lambda s: s.db.walk(""), DoozerError, "all files"),
    ("an empty glob for watch", lambda s: enter(s.db.watch("")), DoozerError, "all files"),
    ("an empty glob for follow", lambda s: next(s.db.follow("")), DoozerError, "all files"),
    ("an empty glob for mirror", lambda s: s.db.mirror(""), DoozerError, "empty"),
    ("several globs", lambda s: s.db.watch(["/a", "/b"]), TypeError, "a glob is"),
    ("a relative glob", lambda s: next(s.db.follow("dir/**")), DoozerError, "bad path"),
    ("a glob for get", lambda s: s.db.get("/dir/*"), DoozerError, "bad path"),
    ("a glob for list", lambda s: s.db.list("/dir/*"), DoozerError, "bad path"),
    ("a glob for delete", lambda s: s.db.delete("/dir/**"), DoozerError, "bad path"),
    ("a glob in a step", lambda s: s.db.commit(doozer.delete("/dir/**")), DoozerError, "bad path"),
    ("a glob for lock", lambda s: s.session.lock("/locks/*"), DoozerError, "bad path"),
    ("a glob for leaders", lambda s: next(s.db.leaders("/locks/*")), DoozerError, "bad path"),
    ("a glob for discover", lambda s: s.db.discover("/services/www/*"), DoozerError, "not the directory of a service"),
    ("a directory for get", lambda s: s.db.get("/dir"), DoozerError, "is a directory"),
    ("a directory for stat", lambda s: s.db.stat("/dir"), DoozerError, "is a directory"),
    ("a directory for set", lambda s: s.db.set("/dir", ""), DoozerError, "is a directory (/dir)"),
    ("a directory for a session's set", lambda s: s.session.set("/dir", ""), DoozerError, "is a directory (/dir)"),
    ("a directory for delete", lambda s: s.db.delete("/dir"), DoozerError, "is a directory (/dir)"),
    ("an old revision in a step", lambda s: s.db.commit(put("/a", ""), put("/file", "", 0)), doozer.Mismatch, "mismatch: step 2 (/file)"),
    ("a directory in a step", lambda s: s.db.commit(doozer.delete("/dir")), DoozerError, "is a directory"),
    ("a file for list", lambda s: s.db.list("/file"), DoozerError, "is a file"),
    ("a file for leader", lambda s: s.db.leader("/file"), DoozerError, "has no leader"),
    ("a file for lock", lambda s: s.session.lock("/file"), DoozerError, "not a directory (/file)"),
    ("an instance for discover", lambda s: s.db.discover("/services/www/a"), DoozerError, "is a file"),
    ("all services for discover", lambda s: s.db.discover("/services"), WARNING, "'/services/www'"),
    ("all services for register", lambda s: s.register("/services", "api"), DoozerError, "belongs to no service"),
    ("a relative path for discover", lambda s: s.db.discover("services/www"), DoozerError, "'/services/www'"),
    ("a list for pick", lambda s: s.db.discover("www").pick([]), TypeError, "pick(*failed)"),
    ("a relative path for register", lambda s: s.register("services/api"), DoozerError, "'/services/api'"),
    ("a slash in a server's name", lambda s: s.register(name="eu/a"), DoozerError, "has a slash"),
    ("a relative path for get", lambda s: s.db.get("file"), DoozerError, "'/file'"),
    ("a relative path in a mirror", lambda s: s.db.mirror("/dir/**").get("sub/file"), DoozerError, "slash"),
    ("a relative path in a check", lambda s: s.db.mirror("/dir/**", check=lambda view: view.get("file")), doozer.Rejected, "slash"),
    # Milliseconds for seconds
    ("ms for lease", lambda s: enter(s.db.session(3601)), ValueError, "timedelta(seconds=3601)"),
    ("ms as text for lease", lambda s: enter(s.db.session("30000")), ValueError, "at most 3600"),
    ("ms for a leader's lease", lambda s: s.db.lead("/lock", print, lease=30000), ValueError, "at most 3600"),
    ("ms for the start of a mirror", lambda s: s.db.mirror("/file", wait=5000), ValueError, "at most 3600"),
    ("ms for discover", lambda s: s.db.discover("/services/www", wait=5000), ValueError, "at most 3600"),
    ("ms for drain", lambda s: s.drain(5000), ValueError, "at most 3600"),
    ("ms for a health check", lambda _: HealthCheck.tcp("a:1", interval=5000), ValueError, "at most 3600"),
    ("ms for the timeout of a check", lambda _: HealthCheck.tcp("a:1", timeout=4321), ValueError, "at most 3600"),
    # Swapped arguments, and those of a sister call
    ("a value for a path", lambda s: s.db.set("on", "/flag"), DoozerError, "slash"),
    ("an address for a name", lambda s: LOG.flush() or s.register(name="10.0.0.1:80", value="a"), WARNING, "no port"),
    ("a number for a name", lambda s: s.register(name=1), TypeError, "the name of a server"),
    ("a number for a value", lambda s: s.db.set("/port", 80), TypeError, "a value is"),
    ("a dict for a value", lambda s: s.register(value={"host": "a"}), TypeError, "a value is"),
    ("a ttl for rev", lambda s: s.db.set("/new", "", 60), doozer.Mismatch, "(/new)"),
    ("a ttl for durable", lambda s: s.db.set("/ttl", "", None, 60), TypeError, "durable is True or False"),
    ("a default for rev", lambda s: s.db.get("/new", "default"), DoozerError, "rev is"),
    ("a time for now", lambda s: s.db.delete("/new", now=5), TypeError, "now is True or False"),
    ("a text for now", lambda s: s.db.delete("/new", now="false"), TypeError, "now is True or False"),
    ("a timeout for local", lambda s: s.db.get("/file", None, 5), TypeError, "local is True or False"),
    ("a callback for watch", lambda s: s.db.watch("/dir/**", print), DoozerError, "rev is"),
    ("a check for save", lambda s: s.db.mirror("/dir/**", len), TypeError, "save is"),
    ("a label for lease", lambda s: s.db.session("worker"), DoozerError, "lease is"),
    ("a timeout for holders", lambda s: s.session.semaphore("/lock", 2.5), TypeError, "holders is"),
    ("a timeout for a campaign's value", lambda s: s.session.campaign("/lock", 5), TypeError, "a value is"),
    ("rev for a session's set", lambda s: s.session.set("/own", "", rev=0), TypeError, "rev"),
    ("ttl for a step", lambda _: put("/ttl", "", ttl=5), TypeError, "ttl"),
    ("None for the rev of a step", lambda s: s.db.commit(put("/new", "", None)), DoozerError, "no rev"),
    ("a revision for changes", lambda s: next(s.db.mirror("/file").changes(5)), TypeError, "since is a view"),
    ("a file's value from a mirror", lambda s: s.db.mirror("/file").value, AttributeError, "has no check"),
    ("a flag as a mirror's value", lambda s: s.db.mirror("/file", check=lambda _: True).value, TypeError, "returned a bool"),
    ("a list for steps", lambda s: s.db.commit([put("/a", ""), put("/b", "")]), DoozerError, "commit(*steps)"),
    ("a call for a step", lambda s: s.db.commit(s.db.delete("/new")), DoozerError, "step 1"),
    ("a step for a list", lambda s: s.db.send(put("/a", ""), True), DoozerError, "steps"),
    ("no steps", lambda s: s.db.commit(), DoozerError, "steps"),
    # Checks
    ("an async check of a mirror", lambda s: s.db.mirror("/file", check=async_check), TypeError, "not async"),
    ("a check of a mirror without a view", lambda s: s.db.mirror("/file", check=lambda: True), doozer.Rejected, "argument"),
    ("a health check for a mirror", lambda s: s.db.mirror("/file", check=HealthCheck(bool)), TypeError, "takes a view"),
    ("a function for a health check", lambda s: s.register(check=bool), TypeError, "check is a HealthCheck"),
    ("a URL for a function", lambda _: HealthCheck("http://a/"), TypeError, "HealthCheck.http"),
    ("a port for an address", lambda _: HealthCheck.tcp(80), TypeError, "'localhost:5432'"),
    ("an exit status from a health check", lambda s: s.register_sick(0), WARNING, "returned int"),
    ("a generator for a health check", lambda s: s.register_sick(generator_check(0)), WARNING, "returned generator"),
    ("a failed command", lambda s: s.register_sick(subprocess.CompletedProcess([], 1)), WARNING, "status 1"),
    ("a failed response", lambda s: s.register_sick(SimpleNamespace(ok=False, status_code=500)), WARNING, "status 500"),
    ("a failed response without ok", lambda s: s.register_sick(SimpleNamespace(status=503)), WARNING, "status 503"),
    # Use after close
    ("a closed mirror", lambda s: closed(s.db.mirror("/file"))["/file"], DoozerError, "is closed"),
    ("a closed service", lambda s: closed(s.db.discover("/services/www")).active, DoozerError, "is closed"),
    ("a closed watch", lambda s: enter(closed(s.db.watch("/file"))), DoozerError, "is closed"),
    ("a session of a closed client", lambda s: closed(s.db).session(), DoozerError, "client is closed"),
    ("a mirror of a closed client", lambda s: closed(s.db).mirror(), DoozerError, "client is closed"),
    ("a watch of a closed client", lambda s: closed(s.db).watch(), DoozerError, "client is closed"),
    ("an election of a closed client", lambda s: closed(s.db).lead("/lock", print), DoozerError, "client is closed"),
    ("a lost lock in with", lambda s: enter((s.session.lock("/lock"), s.session.close())[0]), doozer.SessionLost, "is lost"),
    ("a lock of a closed session", lambda s: closed(s.session).lock("/lock"), doozer.SessionLost, "has ended"),
    ("a file of a closed session", lambda s: closed(s.session).set("/own", ""), doozer.SessionLost, "has ended"),
    ("a released lock in with", lambda s: enter(s.lock()), DoozerError, "does not take it again"),
    ("a released lock in a step", lambda s: s.db.commit(s.lock().check), doozer.Mismatch, "mismatch"),
    ("a closed registration in with", lambda s: enter(s.register()), DoozerError, "does not list it again"),
]


def use_rightly(s: Scene) -> None:
    """Make the calls that are closest to the slips."""
    for seconds in 600, 1000, 1800, 3000, 3600, 18000, 86400, 1e9:
        s.lock(seconds).wait_lost(seconds)
    for seconds in 1000, 3000, 30000, 86400:
        s.db.set("/ttl", "", durable=False, ttl=seconds)
    s.db.mirror("/file").wait(1, 5000)
    assert not s.session.wait_lost(-1)  # A computed time may have run out.
    doozer.Client(URL, timeout=5000).close()
    for short_or_typed in 1000, 3600, timedelta(seconds=5000), timedelta(hours=8):
        with s.db.session(short_or_typed) as session:
            assert session._lease == HealthCheck(bool, short_or_typed, short_or_typed).interval
        s.db.mirror("/file", wait=short_or_typed)
        s.drain(short_or_typed)
    s.db.mirror("/file", wait=float("inf"))
    s.db.get("/file", local=True)
    assert s.db.mirror("/file", check=lambda _: {"on": False}).value == {"on": False}
    with doozer.Client(URL.replace("http", "https"), tls=ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)), s.db.watch("/file"):
        assert closed(doozer.Client(URL, timeout=60)).get("/file").rev
    for glob in "/dir/**", "/dir/*/*", "/**/n?ne", "/*/s*/*o*", "/*/*/*", "/dir/sub/none", "/dir", "/":
        assert s.db.mirror(glob).get("/dir/sub/none") is None
    assert s.db.mirror("/dir/**", check=lambda view: view.get("/dir/none")).value is None
    assert s.db.discover("/services/future").active == s.db.walk("/future").files == []
    assert s.db.leader("/future") is None
    s.register(name="10.0.0.1:80", value="10.0.0.1:80")
    s.register("/workers", "eu/a", "any text")
    for result in None, True, subprocess.CompletedProcess([], 0), SimpleNamespace(ok=True), SimpleNamespace(status_code=204):
        s.register_until(lambda _, result=result: result)


@contextlib.contextmanager
def expect(slip: str, says: str | None) -> Iterator[None]:
    """Expect one warning with a text, or none."""
    _slips.warn_once.cache_clear()
    LOG.flush()
    yield
    logged = [record.getMessage() for record in LOG.buffer]
    assert [says is not None and says in text for text in logged] == [True] * (says is not None), (slip, logged)


def check_slip(slip: str, call: Callable[[Scene], object], kind: type[Exception] | None, says: str) -> None:
    """Check a row of the table."""
    if kind is WARNING:
        with expect(slip, says), doozer.Client(URL, timeout=60) as db:
            for _ in range(2):
                call(Scene(db))
        return
    with doozer.Client(URL, timeout=60) as db:
        try:
            call(Scene(db))
        except kind as why:
            assert says in str(why) and not str(why).startswith(getattr(why, "code", "\0")), (slip, str(why))
            assert "(/" not in says or (says in repr(why) and "(/" not in getattr(why, "detail", "")), (slip, repr(why))
        else:
            raise AssertionError(f"{slip} gives no error")


def check_in_threads() -> None:
    """Check the slips that are special to the client for threads."""
    check_slip("an async health check", lambda s: s.register(check=HealthCheck(async_check)), TypeError, "AsyncClient")

    with expect("a lock twice", "waits for itself"), doozer.Client(URL, timeout=60) as db, db.session() as session:
        lock = session.lock("/lock")
        threading.Thread(target=lambda: wait_until(lambda: LOG.buffer) or lock.release()).start()
        session.lock("/lock")

    program = f"import doozer; db = doozer.Client({URL!r}, timeout=60); db.session().lock('/left/a'); db.register('/left/b', 'a', 'a:1')"
    for end, count in ("", 2), ("; db.close()", 0):
        said = subprocess.run([sys.executable, "-c", program + end], capture_output=True, text=True, check=True).stderr
        assert said.count("was not closed") == count, said
        program = program.replace("/left/", "/closed/")


async def lock_twice() -> None:
    """A task that waits for its own lock gets a warning, and another task does not."""
    async with doozer.AsyncClient(URL, timeout=60) as db, db.session() as session:
        lock = await session.lock("/lock")
        other = asyncio.create_task(session.lock("/lock"))
        await asyncio.sleep(0)
        assert not LOG.buffer and other.cancel()
        release = asyncio.create_task(lock.release())
        await session.lock("/lock")
        await release


async def forget_await() -> None:
    """Python's warning names the call."""
    async with doozer.AsyncClient(URL, timeout=60) as db, db.session() as session:
        calls = [(db.set, "/a", ""), (db.mirror,), (db.discover, "/a"), (db.session,), (db.register, "/a", "a", ""), (session.lock, "/a")]
        for call, *args in [*calls, (session.semaphore, "/a", 2), (session.campaign, "/a", ""), (session.close,)]:
            with warnings.catch_warnings(record=True) as caught:
                warnings.simplefilter("always")
                call(*args)
                gc.collect(0)
            assert [f"{call.__qualname__}' was never awaited" in str(one.message) for one in caught] == [True], call


async def forget_with() -> None:
    """Leave a registration to the end of the loop."""
    await doozer.AsyncClient(URL, timeout=60).register("/left/c", "a", "a:1")


def check_in_asyncio() -> None:
    """Check the slips that are special to the client for asyncio."""
    for slip, says in (lock_twice, "waits for itself"), (forget_await, None), (forget_with, "/left/c/a was not closed"):
        with expect(slip.__name__, says):
            asyncio.run(slip(), debug=False)


logging.getLogger("doozer").addHandler(LOG)
with doozer.Client(URL, timeout=60) as admin:
    admin.commit(put("/dir/sub/file", ""), put("/file", ""), put("/services/www/a", "a:1"), put("/ctl/lease", "600s"))
    with expect("the right calls", None):
        use_rightly(Scene(admin))
for row in SLIPS:
    check_slip(*row)
if "ON_LOOP" not in globals():
    check_in_threads()
    check_in_asyncio()
print("all is well")
