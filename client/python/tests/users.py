"""Mirror files as a user whose rights change. The first argument is the address of a node, which the command doozer administers."""

import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from stalls import ignore_stalls

import doozer


def administer(*words: str) -> str:
    return subprocess.run(["doozer", "-t", "60", *words], check=True, stdout=subprocess.PIPE, text=True).stdout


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

        end = time.monotonic() + 60
        while not os.path.exists(copy):  # new rights have deleted it
            assert time.monotonic() < end, "the copy is not written again"
            time.sleep(0.01)
        administer("user", "remove", "web")
        try:
            raise AssertionError(f"a removed user gets {next(changes)}")
        except doozer.Denied:
            assert os.listdir(folder) == []

    for mark in ("", "OTHER"):  # a refusal deletes only a copy of this cluster
        Path(copy).write_text(text.replace('"cluster":"', '"cluster":"' + mark))
        try:
            raise AssertionError(doozer.Client(sys.argv[1], secret=secret, timeout=60).mirror("/shop/**", save=copy, wait=60))
        except doozer.Denied:
            assert os.path.exists(copy) == bool(mark)


ignore_stalls()
with tempfile.TemporaryDirectory() as temporary:
    main(temporary)
print("all is well")
