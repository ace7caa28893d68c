"""Check that a registration reports an address that callers cannot use. The arguments are the table and a node."""

import json
import sys
import time
from pathlib import Path
from unittest import mock

import doozer

table = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["values"]
refused = [*table["all addresses"], ":80", "10.0.0.1:0", "10.0.0.1:65536"]  # below /services; the nodes register any other value
cases = [("/services/web", value, "no port" if value == "DB1\n" else reason) for reason, values in table.items() for value in values]
cases += [("/workers", "0.0.0.0:80", "all addresses"), ("/workers", "any text", ""), ("/workers", '{"id":1}', "")]


def check_refusal(db: doozer.Client, service: str, value: str, reason: str) -> None:
    """The call fails, and a registration in the background ends."""
    try:
        raise AssertionError(value, db.register(service, "a", value))
    except doozer.DoozerError as why:
        assert why.reason == "UNUSABLE" and reason in str(why), (value, why)
    with db.register(service, "a", value, background=True) as server:
        end = time.monotonic() + 60
        while server.state != "ended":
            assert time.monotonic() < end, value
            time.sleep(0.005)
    assert server.problem and server.problem.reason == "UNUSABLE" and not server.replaced and not db.list(service), value


with doozer.Client(sys.argv[2], timeout=60) as client:
    for service, value, reason in cases:
        with mock.patch("doozer._registration.log") as log:
            if service == "/services/web" and value in refused:
                check_refusal(client, service, value, reason)
                continue
            with client.register(service, "a", value):
                assert client.get(service + "/a").value == value.encode()
        warnings = [call.args[0] % call.args[1:] for call in log.warning.call_args_list]
        assert [f"leave {service}/a out" in text and reason in text for text in warnings] == ([True] if reason else []), (value, warnings)
print("all is well")
