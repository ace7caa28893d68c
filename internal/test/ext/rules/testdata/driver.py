"""Make calls of the Python library for the tests of the rules. driver_script_test.go describes the input and the output."""

from __future__ import annotations

import json
import os
import sys
import threading
import traceback
from collections.abc import Callable
from typing import Any

import doozer

objects: dict[int, Any] = {}  # by the id of the call that has opened each
printing = threading.Lock()


def write(db: doozer.Client, call: dict[str, Any]) -> None:
    """Make the call for one form of a write."""
    now: dict[str, Any] = {"now": True} if call["now"] else {}
    first = call["steps"][0]
    rev = None if first["rev"] == -1 else first["rev"]
    if call["form"] == "txn":
        db.commit(*map(to_step, call["steps"]), **now)
    elif first["op"] == "set":
        db.set(first["path"], first["value"], rev=rev, ttl=3600 if call["form"] == "ttl" else None)
    else:
        db.delete(first["path"], rev=rev, **now)


def to_step(step: dict[str, Any]) -> doozer.Step:
    """Return the library's form of a step."""
    if step["op"] == "set":
        return doozer.put(step["path"], step["value"], step["rev"])
    if step["op"] == "del":
        return doozer.delete(step["path"], step["rev"])
    return doozer.check(step["path"], step["rev"])


def next_change(watch: doozer.Watch, _: None) -> dict[str, object]:
    """Wait for the next change of a watch."""
    change = next(watch)
    return {"op": "del" if change.value is None else "set", "path": change.path, "rev": change.rev}


def lock(db: doozer.Client, call: dict[str, Any]) -> tuple[doozer.Session, doozer.Lock]:
    """Begin a session, and wait for a lock."""
    session = db.session(lease=call["lease"] or None)
    return session, session.lock(call["path"])


def register(db: doozer.Client, call: dict[str, str]) -> doozer.Registration:
    """Register a server, which is healthy while a local file exists."""

    def run(_timeout: float) -> None:
        if not os.path.exists(call["healthFile"]):
            raise RuntimeError("no disk")

    service, name = call["path"].rsplit("/", 1)
    check = doozer.HealthCheck(run, interval=0.1, timeout=60, failures=1) if call["healthFile"] else None
    return db.register(service, name, call["value"], check)


def instances(service: doozer.Service, _: None) -> list[dict[str, object]]:
    """Return the fields of a service's instances."""
    fields = ("name", "address", "host", "port", "priority", "weight", "tags", "standby")
    return [{field: getattr(instance, field) for field in fields} for instance in service.instances]


# Each function gets the object and the arguments of a call. The openers return an object, and the others a result.
OPENERS: dict[str, Callable[[Any, Any], object]] = {
    "connect": lambda _, login: doozer.Client("http://" + login["http"], login["secret"], timeout=60),
    "watch": lambda db, call: db.watch(call["path"], call["rev"] or None),
    "mirror": lambda db, path: db.mirror(path),
    "lock": lock,
    "register": register,
    "discover": lambda db, service: db.discover(service),
}
CALLS: dict[str, Callable[[Any, Any], object]] = {
    "write": write,
    "walk": lambda db, path: [file.path for file in db.walk(path).files],
    "next": next_change,
    "paths": lambda mirror, _: sorted(path for path, _file in mirror.items()),
    "release": lambda held, _: held[1].release(),
    "endSession": lambda held, _: held[0].close(),
    "hasLost": lambda held, _: not held[1].held,
    "isReplaced": lambda registration, _: registration.replaced,
    "instances": instances,
    "close": lambda opened, _: opened.close(),
}


def answer(call: dict[str, Any]) -> None:
    """Make one call, and print its answer."""
    told: dict[str, object] = {"id": call["id"], "result": None}
    try:
        if call["op"] in OPENERS:
            objects[call["id"]] = OPENERS[call["op"]](objects.get(call["on"]), call["args"])
        else:
            told["result"] = CALLS[call["op"]](objects[call["on"]], call["args"])
    except doozer.DoozerError as why:
        told["refusal"] = {"code": why.reason or why.code, "text": str(why)}
    except Exception:  # noqa: BLE001 - the test shows it
        told["refusal"] = {"code": "EXCEPTION", "text": traceback.format_exc()}
    with printing:
        print(json.dumps(told), flush=True)


for line in sys.stdin:
    threading.Thread(target=answer, args=(json.loads(line),), daemon=True).start()
