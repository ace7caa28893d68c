"""Health checks: whether a registered service works."""

from __future__ import annotations

import base64
import inspect
import logging
import ssl
import string
import sys
import time
from typing import Callable
from urllib.parse import parse_qsl, quote, unquote, unquote_to_bytes, urlsplit

from ._http import exchange
from ._runtime import Flag, Job, Runtime, Work
from ._secret import SecretText
from ._slips import Seconds, seconds_of
from ._threads import Threads, run_blocking

log = logging.getLogger(__package__)

MAX_REASON = 500  # characters of a reason in the tree
MAX_TEXT = 300  # bytes of an answer that are read, for the reason
LEAST_SECRET = 8  # characters by which a secret is recognized; a shorter value of a query is none
FIRST_PAUSE = 0.1  # seconds after the first failure of a service that starts; then twice as long each time
REASON_INTERVAL = 10.0  # seconds between two changes of the reason of an unhealthy service
LONGEST_LOG_PAUSE = 600.0  # seconds; the pause between two reasons in the log doubles up to this


class _Probe:
    """A ready-made check. It can be called like any other one, and a monitor runs it in its own runtime."""

    def __init__(self, probe: Callable[[Runtime, float], Work[None]]) -> None:
        self.probe = probe

    def __call__(self, timeout: float) -> None:
        run_blocking(self.probe(Threads(), timeout))


class HealthCheck:
    """Finds out whether a registered service works.

    run is called with the number of seconds that it may take. The service works if run returns True, None, a successful HTTP response, or
    a subprocess.CompletedProcess with status 0. Any other result is a failure, and so is an exception, whose text becomes the reason.

    The service is checked interval seconds after the end of the check before. A healthy service becomes unhealthy after so many failures in
    a row. An interval or a timeout above 3600 seconds has to be a timedelta.

    With AsyncClient, run can be an async function, which is cancelled when its time is over. Other functions run in a thread.
    """

    def __init__(self, run: Callable[[float], object], interval: Seconds = 5.0, timeout: Seconds = 3.0, failures: int = 3) -> None:
        if not callable(run):
            raise TypeError(f"run is a function, not {type(run).__name__}: for a URL, use HealthCheck.http")
        interval, timeout = seconds_of("interval", interval), seconds_of("timeout", timeout)
        if not (interval > 0 and timeout > 0 and failures >= 1):
            raise ValueError("interval and timeout are seconds above 0, and failures is at least 1")
        self.run, self.interval, self.timeout, self.failures = run, interval, timeout, failures

    @classmethod
    def http(cls, url: str, interval: Seconds = 5.0, timeout: Seconds = 3.0, failures: int = 3) -> HealthCheck:
        """Send a GET request. The service works if the status is 2xx. Redirects are not followed. A login in the URL is sent as a header."""
        try:
            parts = urlsplit(url)
            port = parts.port or (443 if parts.scheme == "https" else 80)
        except ValueError:  # its text can have a part of the password
            parts, port = urlsplit(""), 0
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError("the URL of a health check has the form http://host:port/path")
        # As http.client does: programs replace this function to trust the certificate of their own service (PEP 476).
        name, tls = parts.hostname, ssl._create_default_https_context() if parts.scheme == "https" else None
        host = f"[{name}]" if ":" in name else name.encode("idna").decode()
        headers = {"Host": host + (f":{parts.port}" if parts.port else ""), "User-Agent": "doozer-health-check"}
        target = SecretText(quote((parts.path or "/") + (f"?{parts.query}" if parts.query else ""), safe=string.punctuation))
        shown = f"GET {parts.scheme}://{host}{f':{parts.port}' if parts.port else ''}{parts.path}"  # the query can have secrets
        secrets = ["".join(target.partition("?")[1:]), *(value for _, value in parse_qsl(parts.query) if len(value) >= LEAST_SECRET)]
        if password := parts.password or parts.username:
            login = base64.b64encode(unquote_to_bytes(f"{parts.username}:{parts.password or ''}")).decode()
            headers["Authorization"] = SecretText(f"Basic {login}")
            secrets += [login, unquote(password)]
        secrets = [SecretText(secret) for secret in secrets]

        async def probe(runtime: Runtime, timeout: float) -> None:
            connection = None
            try:
                connection = await runtime.connect(name, port, tls, timeout)
                await connection.secure(timeout)
                answer = await exchange(connection, "GET", target, headers, None)
                if answer.status // 100 != 2:
                    is_text = not answer.flaw and answer.fields.get("content-type", "").startswith("text/plain")
                    text = _cut_at_secret((await answer.read(MAX_TEXT)).decode("utf-8", "replace").strip(), secrets) if is_text else ""
                    raise RuntimeError(f"{answer.status} {answer.reason}" + (f": {text}" if text else ""))
            except Exception as why:
                raise RuntimeError(f"{shown}: {_cut_at_secret(str(why), secrets)}") from why
            finally:
                if connection is not None:
                    connection.close()

        return cls(_Probe(probe), interval, timeout, failures)

    @classmethod
    def tcp(cls, address: str, interval: Seconds = 5.0, timeout: Seconds = 3.0, failures: int = 3) -> HealthCheck:
        """Connect to an address, host:port. The service works if it accepts the connection."""
        if not isinstance(address, str):
            raise TypeError(f"the address is str, as in 'localhost:5432', not {type(address).__name__}")
        host, _, port = address.rpartition(":")
        if not host or not port.isdigit():
            raise ValueError(f"{address!r} is not of the form host:port")

        async def probe(runtime: Runtime, timeout: float) -> None:
            try:
                (await runtime.connect(host.strip("[]"), int(port), None, timeout)).close()
            except OSError as why:
                raise RuntimeError(f"connect to {address}: {why}") from why

        return cls(_Probe(probe), interval, timeout, failures)


class Health:
    """Decides by the results of checks whether a service is healthy."""

    def __init__(self, check: HealthCheck) -> None:
        self.check = check
        self.reason: str | None = "no check has succeeded yet"  # None: the service is healthy
        self._began = False  # a check has succeeded
        self._failures = 0  # in a row
        self._told = float("-inf")  # when the reason was last changed

    def note(self, why: str | None, now: float) -> None:
        """Take the result of a check: why it has failed, or None."""
        if why is None:
            self.reason, self._began, self._failures = None, True, 0
            return
        self._failures += 1
        falls_ill = self.reason is None and self._failures >= self.check.failures
        if falls_ill or self.reason is not None and now - self._told >= REASON_INTERVAL:
            self.reason, self._told = why, now

    def pause(self) -> float:
        """Return the seconds until the next check."""
        if self._began or self._failures > 16:
            return self.check.interval
        return float(min(self.check.interval, FIRST_PAUSE * 2 ** (self._failures - 1)))


class ReasonLog:
    """Decides which reasons of an unhealthy service are logged. A reason with a time is new at each check, so the pauses grow."""

    def __init__(self) -> None:
        self._logged: str | None = None
        self._due = float("-inf")
        self._pause = 0.0

    def admit(self, reason: str | None, now: float) -> bool:
        """Return whether to log a reason now. None says that the service is healthy."""
        if reason is None:
            self._logged, self._due, self._pause = None, now, 0.0
        if reason == self._logged or now < self._due:
            return False
        self._pause = min(max(2 * self._pause, REASON_INTERVAL), LONGEST_LOG_PAUSE)
        self._logged, self._due = reason, now + self._pause
        return True


class Monitor:
    """Checks a service in a job of its own, until it is closed."""

    def __init__(self, path: str, check: HealthCheck, changed: Callable[[], None], runtime: Runtime) -> None:
        self._path = path
        self._reasons = ReasonLog()
        self._health = Health(check)
        self._changed = changed
        self._runtime = runtime
        self._closed = Flag(runtime)
        self._late: Job | None = None  # a check that did not end in time
        self._blocks = False  # that check is in a function which cannot be cancelled
        try:
            self._job = runtime.spawn(self._run(), "doozer-health")
        except BaseException:
            self._closed.set()
            raise

    @property
    def reason(self) -> str | None:
        """Why the service is unhealthy, or None."""
        return self._health.reason

    async def close(self) -> None:
        self._closed.set()
        await self._job.stop()
        if self._late is not None:
            await self._late.stop()

    async def _run(self) -> None:
        while not self._closed.is_set:
            before = self.reason
            self._health.note(await self._check_once(), time.monotonic())
            if self._reasons.admit(self.reason, time.monotonic()) and not self._closed.is_set:
                log.warning("%s is unhealthy, so it is not listed: %s", self._path, self.reason)
            if self.reason != before:
                self._changed()
            await self._closed.wait(self._health.pause())

    async def _check_once(self) -> str | None:
        """Return why a check has failed, or None. One that hangs has failed, and so have all others until it ends."""
        check = self._health.check
        result: list[str | None] = []

        async def run() -> None:
            try:
                await self._call(check)
                result.append(None)
            except Exception as why:  # noqa: BLE001 whatever it is, the service does not work
                result.append(_line(why))

        if self._late is None or await self._late.join(check.timeout):
            self._late = self._runtime.spawn(run(), "doozer-check")
            if not await self._late.join(check.timeout) and not self._blocks:
                self._late.cancel()
        return result[0] if result else f"no result within {check.timeout:g} s"

    async def _call(self, check: HealthCheck) -> None:
        if isinstance(check.run, _Probe):
            result: object = check.run.probe(self._runtime, check.timeout)
        elif inspect.iscoroutinefunction(check.run):
            result = check.run(check.timeout)
        else:
            self._blocks = True
            try:
                result = await self._runtime.offload(lambda: check.run(check.timeout))
            finally:
                self._blocks = False
        if inspect.isawaitable(result):  # also from a lambda around an async function
            result = await result
        if (why := _failure_in(result)) is not None:
            raise RuntimeError(why)


def _failure_in(result: object) -> str | None:
    """Return why the result of a check does not show that the service works, or None if it does."""
    if result is None or isinstance(result, bool):
        return "the check returned false" if result is False else None
    # A check that runs a command has imported subprocess, and other programs save that import. Another thread may be in the middle of it.
    subprocess = sys.modules.get("subprocess")
    if subprocess and hasattr(subprocess, "CompletedProcess") and isinstance(result, subprocess.CompletedProcess):
        return f"the command of the check exited with status {result.returncode}" if result.returncode else None
    status = getattr(result, "status_code", None) or getattr(result, "status", None)
    is_ok = getattr(result, "ok", 200 <= status < 300 if isinstance(status, int) else None)
    if isinstance(is_ok, bool):
        return None if is_ok else f"the check got a failed response{f', with status {status}' if isinstance(status, int) else ''}"
    return f"the check returned {type(result).__name__}: it has to return a bool, None, an HTTP response or a completed process"


def _cut_at_secret(text: str, secrets: list[str]) -> str:
    """End a text where a secret begins: a service may repeat the request in its answer, also in part."""
    for secret in filter(None, secrets):
        before, found, _ = text.partition(secret[:LEAST_SECRET])
        text = before + (found and "...")
    return text


def _line(why: Exception) -> str:
    """Return an error as one short line."""
    text = "".join(c if c.isprintable() else " " for c in str(why) or repr(why))
    return " ".join(text.split())[:MAX_REASON]
