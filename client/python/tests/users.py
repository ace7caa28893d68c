"""Mirror files as a user whose rights change. The first argument is the address of a node, which the command doozer administers."""

import logging
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Callable

from stalls import ignore_stalls

import doozer


def administer(*words: str) -> str:
    return subprocess.run(["doozer", "-t", "60", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


def until(is_met: Callable[[], object]) -> None:
    end = time.monotonic() + 60
    while not is_met():
        assert time.monotonic() < end, "the condition is not met"
        time.sleep(0.01)


def denial_of(call: Callable[[], object]) -> str:
    """Return the text of the denial that a call raises, or "" if it succeeds."""
    try:
        call()
    except doozer.Denied as why:
        return str(why)
    return ""


def check_unlisting(admin: doozer.Client, db: doozer.Client) -> None:
    """A server that falls ill leaves the list although a rule forbids its writes, and returns with its health and its permission."""
    health = [True]
    with db.register("sick", "a", "a:1", doozer.HealthCheck(lambda _: health[0], interval=0.05, timeout=60, failures=1)):
        until(lambda: admin.walk("/services/sick/*").files)
        administer("user", "rule", "app", "read", "/services/sick/**")
        health[0] = False
        until(lambda: not admin.walk("/services/sick/*").files)
        health[0] = True
        administer("user", "rule", "app", "write", "/services/sick/**")
        until(lambda: admin.walk("/services/sick/*").files)


def check_healing(folder: str) -> None:
    """A mirror, a discovery and a background registration outlive a wrong rule, and a client file that comes after the old secret is gone."""
    admin = doozer.Client(sys.argv[1], secret=os.environ["DOOZER_RWSECRET"], timeout=60)
    admin.set("/app/title", "one")
    file, copy = folder + "/app.client", folder + "/app.copy"
    administer("user", "add", "app", "read", "/app/**", "read", "/services/**", "write", "/other/**", "-urls", sys.argv[1], "-save", file)

    with admin, doozer.Client.from_file(file, timeout=60) as db:
        mirror = db.mirror("/app/**", save=copy, check=lambda view: view["/app/title"].text)
        service, server = db.discover("/services/app"), db.register("/services/app", "a", "a:1", background=True)
        until(lambda: isinstance(server.problem, doozer.Denied))
        said = str(server.problem)
        assert "the user app" in said and "/services/app/a" in said and server.state == "in doubt", said
        assert "/app/title" in denial_of(lambda: db.commit(doozer.put("/app/title", "")))

        for glob in "/app/**", "/services/**":
            administer("user", "rule", "app", "none", glob)
        until(lambda: denial_of(lambda: mirror.get("/app/title")) and denial_of(lambda: service.active))
        assert mirror.value == "one" and not os.path.exists(copy)
        admin.set("/app/title", "two")
        administer("user", "rule", "app", "read", "/app/**")
        administer("user", "rule", "app", "write", "/services/**")
        until(lambda: mirror.value == "two" and service.problem is None and service.active and os.path.exists(copy))

        check_unlisting(admin, db)

        administer("user", "secret", "app", "-urls", sys.argv[1], "-save", file + ".new")
        administer("user", "secret", "app", "remove", "-f")
        until(lambda: all(isinstance(one.problem, doozer.Denied) for one in (mirror, service, server)))
        admin.set("/app/title", "three")
        admin.delete("/services/app/a")
        assert mirror["/app/title"].text == "two" and service.active
        os.replace(file + ".new", file)
        until(lambda: mirror.value == "three" and admin.list("/services/app") and os.path.exists(copy))
        until(lambda: not (mirror.problem or service.problem or server.problem) and service.active)


def main(folder: str) -> None:
    admin = doozer.Client(sys.argv[1], secret=os.environ["DOOZER_RWSECRET"], timeout=60)
    admin.commit(doozer.put("/shop/title", "one"), doozer.put("/shop/db", b"\xff" * 300), doozer.put("/shop/key", "hidden"))
    secret = administer("user", "add", "web", "read", "/shop/title", "read", "/shop/key")
    copy = folder + "/copy"

    with doozer.Client(sys.argv[1], secret=secret, timeout=60).mirror("/shop/**", save=copy) as mirror:
        changes, text = mirror.changes(), Path(copy).read_text()
        assert list(mirror) == ["/shop/key", "/shop/title"]
        administer("user", "rule", "web", "read", "/shop/db")
        assert next(changes) == [("/shop/db", None, admin.get("/shop/db"))]
        administer("user", "rule", "web", "none", "/shop/key")
        assert next(changes) == [("/shop/key", admin.get("/shop/key"), None)]
        admin.set("/shop/title", "two")
        assert [change.new.text for change in next(changes)] == ["two"]

        until(lambda: os.path.exists(copy))  # new rights have deleted it
        administer("user", "remove", "web")
        until(lambda: isinstance(mirror.problem, doozer.Denied) and mirror.problem.status == 401)
        assert os.listdir(folder) == [] and mirror["/shop/title"].text == "two"
        said = str(mirror.problem)
        assert "the user web" in said and "/shop/**" in said and "secret of the cluster" not in said, said

    for mark in ("", "OTHER"):  # a refusal deletes only a copy of this cluster
        Path(copy).write_text(text.replace('"cluster":"', '"cluster":"' + mark))
        try:
            raise AssertionError(doozer.Client(sys.argv[1], secret=secret, timeout=60).mirror("/shop/**", save=copy, wait=60))
        except doozer.Denied:
            assert os.path.exists(copy) == bool(mark)


ignore_stalls()
logging.getLogger("doozer").setLevel(logging.ERROR)
for check in main, check_healing:
    with tempfile.TemporaryDirectory() as temporary:
        check(temporary)
print("all is well")
