"""Check the warning of an address that callers cannot use. The arguments are the table and a node."""

import json
import sys
from pathlib import Path
from unittest import mock

import doozer

table = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))["values"]
cases = [("/services/web", value, reason) for reason, values in table.items() for value in values]
cases += [("/workers", "0.0.0.0:80", "all addresses"), ("/workers", "any text", ""), ("/workers", '{"id":1}', "")]

with doozer.Client(sys.argv[2], timeout=60) as db:
    for service, value, reason in cases:
        with mock.patch("doozer._registration.log") as log, db.register(service, "a", value):
            assert db.get(service + "/a").value == value.encode()
        warnings = [call.args[0] % call.args[1:] for call in log.warning.call_args_list]
        assert [f"leave {service}/a out" in text and reason in text for text in warnings] == ([True] if reason else []), (value, warnings)
print("all is well")
