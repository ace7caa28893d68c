"""Check with headers, a CA and warnings. See internal/test/ext/clients/health_test.go, which has the arguments."""

from __future__ import annotations

import logging
import subprocess
import sys
from logging.handlers import BufferingHandler
from typing import Any

import doozer

URL, SERVICE, CA = sys.argv[1:]
LOG = BufferingHandler(1000)
logging.getLogger("doozer").addHandler(LOG)


def check_with(token: str, **options: Any) -> doozer.HealthCheck:
    """Return a check of the service."""
    return doozer.HealthCheck.http(SERVICE, timeout=60, headers={"X-Token": token, "host": "web"}, **{"ca_file": CA, **options})


def result_of(token: str, **options: Any) -> str:
    """Return the error of a check with its type, or "passing"."""
    try:
        check_with(token, **options).run(60)
    except (RuntimeError, ValueError, TypeError, doozer.CheckWarning) as why:
        return f"{type(why).__name__}: {why}"
    return "passing"


def await_warnings(service: doozer.Service, **want: bool) -> None:
    """Wait until the service has exactly these instances, with or without a warning."""
    for instances in service.updates():
        if {instance.name: instance.warning for instance in instances} == want:
            return


assert result_of("right") == result_of("right", server_name="example.com") == "passing"
assert "other.test" in result_of("right", server_name="other.test")
assert "CERTIFICATE_VERIFY_FAILED" in result_of("right", ca_file=None)
assert result_of("s3") == f"RuntimeError: GET {SERVICE}: 429"
assert result_of("s3", warn=[429]) == f"CheckWarning: GET {SERVICE}: 429"
assert result_of("s3", warn=429).startswith("TypeError") and result_of("s3", warn=[200]).startswith("ValueError")
assert result_of("s3\nB: c").startswith("ValueError") and "s3" not in result_of("s3\nB: c")

exit_status = [1]
command = doozer.HealthCheck(lambda _: subprocess.CompletedProcess([], exit_status[0]), interval=0.01, timeout=60, failures=1, warn=[1])
with doozer.Client(URL) as db, db.discover("web") as web:
    http = check_with("s3", warn=[429], server_name="example.com")
    with db.register("web", "a", '{"host":"h:1","zone":"eu"}', http), db.register("web", "b", "h:2", command):
        await_warnings(web, a=True, b=True)
        assert [instance.meta for instance in web.active] == [{"zone": "eu"}, {}]
        for status, want in [(0, {"b": False}), (1, {"b": True}), (2, {})]:
            exit_status[0] = status
            await_warnings(web, a=True, **want)

    with db.register("web", "large", '{"host":"h:1","cert":"' + "x" * 70_000 + '"}'):
        await_warnings(web, large=False)
        assert web.pick().meta == {}

messages = [record.getMessage() for record in LOG.buffer]
assert f"the check of /services/web/a warns: GET {SERVICE}: 429" in messages, messages
assert any("/services/web/large without its metadata" in message for message in messages), messages
print("all is well")
