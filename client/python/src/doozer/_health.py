"""Health checks: whether a registered service works."""

from __future__ import annotations

import base64
import inspect
import logging
import os
import ssl
import string
import sys
import time
from collections.abc import Iterable, Mapping
from typing import Callable, NamedTuple
from urllib.parse import parse_qsl, quote, unquote, unquote_to_bytes, urlsplit

from ._http import BadAnswer, Response, check_head, exchange
from ._runtime import Flag, Job, Runtime, Work, no_alarm
from ._secret import SecretText
from ._slips import Seconds, seconds_of
from ._threads import Threads, run_blocking
from ._tls import trusting

log = logging.getLogger(__package__)

MAX_REASON = 500  # characters of a reason in the tree
MAX_TEXT = 300  # bytes of an answer that are read, for the reason
LEAST_SECRET = 8  # characters by which a secret is recognized; a shorter value of a query is none
FIRST_PAUSE = 0.1  # seconds after the first failure of a service that starts; then twice as long each time
REASON_INTERVAL = 10.0  # seconds between two changes of the reason of a failure or a warning
LONGEST_LOG_PAUSE = 600.0  # seconds; the pause between two reasons in the log doubles up to this


class CheckWarning(Exception):
    """A health check raises this to warn: the service stays listed, and has the state "warning" with this text as its reason."""


class Verdict(NamedTuple):
    """The result of one check, or the health of a service after several."""

    result: str  # "passing", "warning" or "failing", as a node takes it
    reason: str | None = None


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

    To warn and stay listed, run raises CheckWarning. warn lists the statuses of a response or a subprocess that are warnings too, as in
    warn=[1, 429].

    The service is checked interval seconds after the end of the check before. A healthy service becomes unhealthy after so many failures in
    a row. An interval or a timeout above 3600 seconds has to be a timedelta.

    With AsyncClient, run can be an async function, which is cancelled when its time is over. Other functions run in a thread.
    """

    def __init__(
        self, run: Callable[[float], object], interval: Seconds = 5.0, timeout: Seconds = 3.0, failures: int = 3, *, warn: Iterable[int] = ()
    ) -> None:
        if not callable(run):
            raise TypeError(f"run is a function, not {type(run).__name__}: for a URL, use HealthCheck.http")
        interval, timeout = seconds_of("interval", interval), seconds_of("timeout", timeout)
        if not (interval > 0 and timeout > 0 and failures >= 1):
            raise ValueError("interval and timeout are seconds above 0, and failures is at least 1")
        self.run, self.interval, self.timeout, self.failures, self.warn = run, interval, timeout, failures, _statuses_of(warn, 1)

    @classmethod
    def http(
        cls,
        url: str,
        interval: Seconds = 5.0,
        timeout: Seconds = 3.0,
        failures: int = 3,
        *,
        headers: Mapping[str, str] | None = None,
        ca_file: str | os.PathLike[str] | None = None,
        server_name: str | None = None,
        warn: Iterable[int] = (),
    ) -> HealthCheck:
        """Send a GET request. The service works if the status is 2xx. Redirects are not followed. A login in the URL is sent as a header.

        headers may have Host. A service can repeat a secret in its answer, so with any other header, a reason has only the answer's status.
        With https, ca_file has the only CAs to trust, and server_name is the name that the certificate must have. warn lists the statuses
        that are warnings, as in warn=[429].
        """
        given, warnings = _headers_of(headers), _statuses_of(warn, 300)
        try:
            parts = urlsplit(url)
            port = parts.port or (443 if parts.scheme == "https" else 80)
        except ValueError:  # its text can have a part of the password
            parts, port = urlsplit(""), 0
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError("the URL of a health check has the form http://host:port/path")
        name, tls = parts.hostname, _tls_of(parts.scheme, ca_file, server_name)
        host = f"[{name}]" if ":" in name else name.encode("idna").decode()
        fields: dict[str, str] = {"Host": host + (f":{parts.port}" if parts.port else ""), "User-Agent": "doozer-health-check"}
        target = SecretText(quote((parts.path or "/") + (f"?{parts.query}" if parts.query else ""), safe=string.punctuation))
        shown = f"GET {parts.scheme}://{host}{f':{parts.port}' if parts.port else ''}{parts.path}"  # the query can have secrets
        secrets = ["".join(target.partition("?")[1:]), *(value for _, value in parse_qsl(parts.query) if len(value) >= LEAST_SECRET)]
        if password := parts.password or parts.username:
            login = base64.b64encode(unquote_to_bytes(f"{parts.username}:{parts.password or ''}")).decode()
            fields["Authorization"] = SecretText(f"Basic {login}")
            secrets += [login, unquote(password)]
        secrets = [SecretText(secret) for secret in secrets]
        fields.update(given)
        hides_text = any(header.lower() != "host" for header in given)

        async def probe(runtime: Runtime, timeout: float) -> None:
            connection = None
            try:
                connection = await runtime.connect(name, port, tls, timeout, no_alarm, server_name)
                await connection.secure(timeout)
                answer = await exchange(connection, "GET", target, fields, None)
                if answer.status // 100 == 2:
                    return
                problem = str(answer.status) if hides_text else await _describe_answer(answer, secrets)
            except Exception as why:
                if hides_text and isinstance(why, BadAnswer):
                    raise RuntimeError(f"{shown}: the answer is not valid HTTP") from None
                raise RuntimeError(f"{shown}: {_cut_at_secret(str(why), secrets)}") from why
            finally:
                if connection is not None:
                    connection.close()
            raise (CheckWarning if answer.status in warnings else RuntimeError)(f"{shown}: {problem}")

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


def _statuses_of(warn: Iterable[int], least: int) -> frozenset[int]:
    """Return the statuses of warnings. least is 1 if exit statuses are allowed."""
    statuses = frozenset(warn) if isinstance(warn, Iterable) else None
    if statuses is None or not all(isinstance(status, int) for status in statuses):
        raise TypeError("warn is a list of statuses, as in warn=[429]")
    if not all(least <= status <= 599 and not 255 < status < 300 for status in statuses):
        raise ValueError("warn has HTTP statuses from 300 to 599" + (", and exit statuses from 1 to 255" if least == 1 else ""))
    return statuses


def _headers_of(headers: Mapping[str, str] | None) -> dict[str, str]:
    """Return the headers of a check as secrets. An error quotes none, because a secret can be in the wrong place."""
    headers = {} if headers is None else headers
    if not isinstance(headers, Mapping) or not all(isinstance(text, str) for pair in headers.items() for text in pair):
        raise TypeError("headers maps names to values, and both are str")
    given: dict[str, str] = {name: SecretText(value) for name, value in headers.items()}
    try:
        check_head("GET", headers)
    except ValueError:
        raise ValueError("a header of the health check has a character that HTTP forbids, such as a line break") from None
    return given


def _tls_of(scheme: str, ca_file: str | os.PathLike[str] | None, server_name: str | None) -> ssl.SSLContext | None:
    if "" in (ca_file, server_name):
        raise ValueError("ca_file or server_name is empty")
    if scheme != "https":
        if ca_file or server_name:
            raise ValueError("ca_file and server_name need a URL with https://")
        return None
    # As http.client does: programs replace this function to trust the certificate of their own service (PEP 476).
    return ssl._create_default_https_context() if ca_file is None else trusting(os.fspath(ca_file))


async def _describe_answer(answer: Response, secrets: list[str]) -> str:
    """Return the status of a failed answer, with the beginning of its text."""
    is_text = not answer.flaw and answer.fields.get("content-type", "").startswith("text/plain")
    text = _cut_at_secret((await answer.read(MAX_TEXT)).decode("utf-8", "replace").strip(), secrets) if is_text else ""
    return _cut_at_secret(f"{answer.status} {answer.reason}" + (f": {text}" if text else ""), secrets)


class Health:
    """Decides by the results of checks whether a service is healthy."""

    def __init__(self, check: HealthCheck) -> None:
        self.check = check
        self.verdict = Verdict("failing", "no check has succeeded yet")
        self._began = False  # a check has succeeded
        self._failures = 0  # in a row
        self._told = float("-inf")  # when the reason was last changed

    def note(self, found: Verdict, now: float) -> None:
        """Take the result of a check. A warning counts as a success."""
        if found.result != "failing":
            self._began, self._failures = True, 0
        else:
            self._failures += 1
            if self.verdict.result != "failing" and self._failures < self.check.failures:
                return
        if found.result != self.verdict.result or now - self._told >= REASON_INTERVAL:
            self.verdict, self._told = found, now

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
        self._reasons, self._warnings = ReasonLog(), ReasonLog()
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
        result, reason = self.verdict
        return reason if result == "failing" else None

    @property
    def verdict(self) -> Verdict:
        """The health of the service."""
        return self._health.verdict

    async def close(self) -> None:
        self._closed.set()
        await self._job.stop()
        if self._late is not None:
            await self._late.stop()

    async def _run(self) -> None:
        while not self._closed.is_set:
            before = self.verdict
            self._health.note(await self._check_once(), time.monotonic())
            if self._reasons.admit(self.reason, time.monotonic()) and not self._closed.is_set:
                log.warning("%s is unhealthy, so it is not listed: %s", self._path, self.reason)
            warning = self.verdict.reason if self.verdict.result == "warning" else None
            if self._warnings.admit(warning, time.monotonic()) and not self._closed.is_set:
                log.warning("the check of %s warns: %s", self._path, warning)
            if self.verdict != before:
                self._changed()
            await self._closed.wait(self._health.pause())

    async def _check_once(self) -> Verdict:
        """Return the result of a check. One that hangs has failed, and so have all others until it ends."""
        check = self._health.check
        result: list[Verdict] = []

        async def run() -> None:
            try:
                await self._call(check)
                result.append(Verdict("passing"))
            except CheckWarning as why:
                result.append(Verdict("warning", _line(why)))
            except Exception as why:  # noqa: BLE001 whatever it is, the service does not work
                result.append(Verdict("failing", _line(why)))

        if self._late is None or await self._late.join(check.timeout):
            self._late = self._runtime.spawn(run(), "doozer-check")
            if not await self._late.join(check.timeout) and not self._blocks:
                self._late.cancel()
        return result[0] if result else Verdict("failing", f"no result within {check.timeout:g} s")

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
            raise (CheckWarning if _status_of(result) in check.warn else RuntimeError)(why)


def _status_of(result: object) -> int | None:
    """Return the status of an HTTP response or of a completed process."""
    status = getattr(result, "returncode", None) or getattr(result, "status_code", None) or getattr(result, "status", None)
    return status if isinstance(status, int) else None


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
