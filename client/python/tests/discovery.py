"""Check service discovery: python discovery.py TABLE URL"""

from __future__ import annotations

import functools
import json
import logging
import os
import random
import socket
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from logging.handlers import BufferingHandler
from pathlib import Path
from typing import Any, Callable
from unittest import mock

import doozer
from doozer import _service

TABLE, URL = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8")), sys.argv[2]
LOG = BufferingHandler(10_000)


def error_of(call: Callable[[], object]) -> doozer.DoozerError:
    """Return the error of a call that has to fail."""
    try:
        call()
    except doozer.DoozerError as why:
        return why
    raise AssertionError("the call has succeeded")


def names(instances: list[doozer.Instance]) -> list[str]:
    """Return the names of some instances."""
    return [instance.name for instance in instances]


def check_values(db: doozer.Client) -> None:
    """Each value of the table gives its instance, or one warning."""
    values = [bytes.fromhex(case["hex"]) if "hex" in case else case["value"].encode() for case in TABLE["values"]]
    revs = [db.set(f"/values/{i}", value) for i, value in enumerate(values)]
    with db.discover("/values") as service:
        updates = service.updates()
        found = {instance.name: instance for instance in next(updates)}
        db.commit(*[doozer.put(f"/values/{i}", value) for i, value in enumerate(values)])
        next(updates)
    for i, case in enumerate(TABLE["values"]):
        warnings = [record.getMessage() for record in LOG.buffer if f"/values/{i} " in record.getMessage()]
        if "error" in case:
            assert str(i) not in found and len(warnings) == 1 and case["error"] in warnings[0], (case, warnings)
            continue
        got, fields = found[str(i)], ("address", "host", "port", "priority", "weight")
        assert [getattr(got, field) for field in fields] == [case[field] for field in fields], (case, got)
        assert (list(got.tags), got.value, got.rev, warnings) == (case["tags"], values[i], revs[i], []), (case, got)
        assert (got.meta, got.warning) == (case.get("meta", {}), False), (case, got)


def check_standbys(db: doozer.Client) -> None:
    """Each service of the table has its standbys."""
    for i, case in enumerate(TABLE["services"]):
        for name, value in case["files"].items():
            db.set(f"/standbys/{i}/{name}", value)
        with db.discover(f"/standbys/{i}/") as service:
            assert names(service.active) == case["active"], case
            assert [instance.name for instance in service.instances if instance.standby] == case["standbys"], case
            assert names(service.instances) == sorted(case["active"] + case["standbys"]), case


def check_picks(db: doozer.Client) -> None:
    """Each possible draw gives the instance in the table. A short name stands for a directory in /services."""
    for i, case in enumerate(TABLE["picks"]):
        servers = [db.register(f"s{i}", name, value) for name, value in case["files"].items()]
        assert [server.path for server in servers] == [f"/services/s{i}/{name}" for name in case["files"]]
        with db.discover(f"s{i}") as service:
            by_name = {instance.name: instance for instance in service.instances}
            excluded = [by_name[name] for name in case["except"]]
            for ticket, name in enumerate(case["tickets"]):
                with mock.patch.object(_service._random, "randrange", return_value=ticket) as draw:
                    assert service.pick(*excluded).name == name, case
                draw.assert_called_once_with(len(case["tickets"]))
            if not case["tickets"]:
                why = error_of(functools.partial(service.pick, *excluded))
                assert isinstance(why, doozer.NoInstance) and f"/services/s{i} " in str(why), case
        for server in servers:
            server.close()


def check_updates(db: doozer.Client) -> None:
    """A loop gets the latest list, each instance is made once, and close ends the loop."""
    with db.discover("/www") as service:
        updates, fast = service.updates(), service.updates()
        assert next(updates) == next(fast) == [] and service.problem is None and service.age == 0
        for name, value in ("spare", '{"host":"s","priority":1}'), ("a", "a:1"), ("b", "b:1"):
            db.set("/www/" + name, value)
            assert name in names(next(fast))
        assert [(server.name, server.standby) for server in next(updates)] == [("a", False), ("b", False), ("spare", True)]
        service.active.clear()
        assert names(service.active) == ["a", "b"]
        first = service.active[0]
        db.set("/www/b", "b:2")
        assert next(fast)[0] is first and next(updates)[1].port == 2

        db.set("/www/unusable", "0.0.0.0:1")  # the list stays the same, so no loop gets it
        db.commit(doozer.delete("/www/a"), doozer.delete("/www/b"))
        assert [(server.name, server.standby) for server in next(updates)] == [("spare", False)]
        with ThreadPoolExecutor() as threads:
            rest = threads.submit(list, updates)
            service.close()
            assert rest.result() == []
    assert "closed" in str(error_of(lambda: service.instances)) and "closed" in str(error_of(service.updates))


def check_any_order(db: doozer.Client) -> None:
    """After any transactions, a service is the same as a new one. Each change parses only its own files."""
    dice, values = random.Random(1), ["a:1", "0.0.0.0:1", *(json.dumps({"host": "h", "priority": i % 3, "weight": i // 3}) for i in range(9))]
    with db.discover("/any") as service:
        for _ in range(40):
            paths = dice.sample([f"/any/{name}" for name in ("a", "a-b", "b", "c")], dice.randint(1, 3))
            steps = [doozer.put(paths[0], dice.choice(values))]
            steps += [doozer.delete(path) if dice.random() < 0.7 else doozer.put(path, dice.choice(values)) for path in paths[1:]]
            with mock.patch.object(_service, "_fields_of", wraps=_service._fields_of) as parse:
                view = service._mirror.wait(db.commit(*steps))
            assert parse.call_count == sum(step["op"] == "set" for step in steps)
            state, fresh = service._state, _service.ServiceParser()(view)
            assert state == fresh and (service.instances, service.active) == (fresh.listed, fresh.active), steps
            assert state.pick(lambda count: count - 1, []) == fresh.pick(lambda count: count - 1, []), steps


def check_saved_copy(db: doozer.Client, copy: Path, directory: str) -> None:
    """While no node answers, a service starts from its saved copy with the same instances and picks, also if that has only raw values."""
    with socket.create_server(("127.0.0.1", 0)) as silent, doozer.Client(f"http://127.0.0.1:{silent.getsockname()[1]}", timeout=0.2) as down:
        nodes: Any = db._nodes
        # A copy belongs to the addresses of its client.
        with mock.patch.object(nodes, "addresses", down._nodes.addresses), db.discover(directory, save=copy) as live:
            expected = live._state
        told = json.loads(copy.read_text(encoding="utf-8"))
        for is_raw in False, True:
            with mock.patch.object(_service, "read_raw", wraps=_service.read_raw) as read, down.discover(directory, copy, 0.01) as service:
                assert service._state == expected and read.call_count == is_raw * len(told["files"]), (directory, is_raw)
                assert "saved copy" in str(service.problem) and service.age > 0
            raw = [{key: field for key, field in file.items() if key != "instance"} for file in told["files"]]
            copy.write_text(json.dumps({**told, "files": raw}), encoding="utf-8")


def check_stored_copy(db: doozer.Client, copy: Path) -> None:
    """The fields of an instance in a saved copy keep the format in which they were released."""
    stored = (
        '[{"path":"/stored/a","rev":1,"value":"","instance":{"address":"h:80","host":"h","port":80,"priority":1,'
        '"weight":2,"tags":["eu"],"rank":2,"share":2,"meta":{"zone":"a"},"warning":true}},'
        '{"path":"/stored/b","rev":1,"value":"h:81","instance":{"unusable":"no address"}}]'
    )
    with socket.create_server(("127.0.0.1", 0)) as silent, doozer.Client(f"http://127.0.0.1:{silent.getsockname()[1]}", timeout=0.2) as down:
        with mock.patch.object(db._nodes, "addresses", down._nodes.addresses):
            db.discover("/stored", save=copy).close()
        copy.write_text(json.dumps({**json.loads(copy.read_text(encoding="utf-8")), "files": json.loads(stored)}), encoding="utf-8")
        with down.discover("/stored", copy, 0.01) as service:
            fields = [(i.name, i.address, i.host, i.port, i.priority, i.weight, list(i.tags), dict(i.meta), i.warning) for i in service.instances]
    assert fields == [("a", "h:80", "h", 80, 1, 2, ["eu"], {"zone": "a"}, True)], fields


def check_relisting(db: doozer.Client, copy: str) -> None:
    """After a restore, a service keeps its servers until all are back, or until the cluster grants locks."""
    root, nodes, asked = db.get("/ctl/id").text, db._nodes, threading.Semaphore(0)
    real = nodes.ask

    async def ask(method: str, path: str, *args: Any, **named: Any) -> Any:
        if not path.endswith("/ctl/recovery/begun"):
            return await real(method, path, *args, **named)
        asked.release()
        return mock.Mock(body=f"{root} NEW 1 {phases}".encode())

    for comes_back in True, False:
        db.commit(doozer.put("/back/a", "a:1"), doozer.put("/back/b", "b:1"), doozer.delete("/back/c"))
        db.discover("/back", save=copy).close()
        db.commit(doozer.delete("/back/b"), doozer.put("/back/c", "c:1"))
        phases = "serving"
        with mock.patch.object(nodes, "ask", ask), db.discover("/back") as fresh, db.discover("/back", save=copy) as service:
            assert names(fresh.active) == ["a", "c"]
            while asked.acquire(blocking=False):
                pass
            assert all(asked.acquire(timeout=60) for _ in range(3))  # the mirror has read the files again
            assert names(service.active) == ["a", "b"] and "registering again" in str(service.problem)
            if comes_back:
                db.set("/back/b", "b:1")
            else:
                phases = "serving granting"
            assert names(next(servers for servers in service.updates() if "c" in names(servers))) == list("abc" if comes_back else "ac")


def check_fork(db: doozer.Client) -> None:
    """A forked process continues a loop of its parent."""
    with db.discover("/forked") as service:
        updates = service.updates()
        next(updates)
        if not (child := os.fork()):
            db.set("/forked/a", "a:1")
            os._exit(0 if names(next(updates)) == names(service.active) == ["a"] else 1)
        assert os.waitpid(child, 0)[1] == 0 and names(next(updates)) == ["a"]


logging.getLogger("doozer").addHandler(LOG)
with doozer.Client(URL, timeout=60) as client, tempfile.TemporaryDirectory() as folder:
    check_values(client)
    check_standbys(client)
    check_picks(client)
    check_updates(client)
    check_any_order(client)
    for saved in ["/values", *(f"/standbys/{i}" for i, case in enumerate(TABLE["services"]) if case["files"])]:
        check_saved_copy(client, Path(folder, saved.replace("/", "-")), saved)
    check_stored_copy(client, Path(folder, "stored"))
    check_relisting(client, folder + "/back")
    if "ON_LOOP" not in globals():
        check_fork(client)
print("all is well")
