"""Make the writes in a JSON file, and print their results. The arguments are a node and that file. See compare_and_set_test.go."""

import contextlib
import json
import sys
from unittest import mock

import doozer


def write(db: doozer.Client, form: str, path: str, rev: int, tree: int) -> None:
    """Write the value "new" to a file, or delete it."""
    if form == "set":
        db.set(path, "new", rev=rev)
    elif form == "set with a TTL":
        db.set(path, "new", rev=rev, ttl=3600)
    elif form == "del":
        db.delete(path, rev=rev)
    else:
        put = doozer.put_persistent if form == "persistent step" else doozer.put
        step = doozer.delete(path, rev) if form == "del step" else put(path, "new", rev)
        filler = [doozer.check("/none", 0)] * (510 if form == "full transaction" else 0)
        db.commit(doozer.put(path + "-other", "new", tree), step, *filler)


def count_requests(db: doozer.Client) -> None:
    """Each compare-and-set takes one request, whether it succeeds or fails."""
    with mock.patch.object(db._nodes, "ask", wraps=db._nodes.ask) as ask:
        rev = db.set("/counted", "", rev=0)
        rev = db.set("/counted", "", rev=rev)
        rev = db.commit(doozer.put("/counted", "", rev))
        tree = db.delete("/counted", rev=rev)
        with contextlib.suppress(doozer.Mismatch):
            raise AssertionError(db.delete("/counted", rev=rev))
        db.set("/counted", "", rev=tree)
        db.commit(*(doozer.put(f"/many/{i}", "", tree) for i in range(20)))
    assert ask.call_count == 7, ask.call_args_list


with doozer.Client(sys.argv[1], timeout=60) as client, open(sys.argv[2], encoding="utf-8") as jobs:
    for job in json.load(jobs):
        try:
            write(client, **job)
            print("ok")
        except doozer.Mismatch as why:
            print("mismatch:", why)
    count_requests(client)
