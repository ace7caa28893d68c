"""Uses python-etcd3 against the server at HOST:PORT. It ends with an error if an answer is wrong."""

import sys
import threading

import etcd3

host, port = sys.argv[1].rsplit(":", 1)


def connect():
    return etcd3.client(host=host, port=int(port), timeout=30)


def keys(client):
    client.put("/py/a", "1")
    client.put("/py/b", "2")
    value, meta = client.get("/py/a")
    assert (value, meta.key, meta.version) == (b"1", b"/py/a", 1)
    assert client.get("/py/missing") == (None, None)
    assert [v for v, _ in client.get_prefix("/py/")] == [b"1", b"2"]
    assert [v for v, _ in client.get_range("/py/a", "/py/b")] == [b"1"]
    assert [v for v, _ in client.get_prefix("/py/", sort_order="descend")] == [b"2", b"1"]
    assert client.put_if_not_exists("/py/a", "x") is False
    assert client.replace("/py/a", "wrong", "x") is False
    assert client.replace("/py/a", "1", "3") is True
    assert client.put("/py/a", "4", prev_kv=True).prev_kv.value == b"3"
    assert client.delete("/py/a") is True
    assert client.delete("/py/a") is False
    assert client.delete_prefix("/py/").deleted == 1


def transactions(client):
    t = client.transactions
    client.put("/txn", "old")
    ok, answers = client.transaction(
        compare=[t.value("/txn") == "old", t.version("/txn") > 0, t.create("/other") == 0],
        success=[t.put("/txn", "new"), t.get("/txn"), t.delete("/other")],
        failure=[t.get("/txn")],
    )
    assert ok and answers[1][0][0] == b"new"
    ok, answers = client.transaction(compare=[t.value("/txn") == "old"], success=[], failure=[t.get("/txn")])
    assert not ok and answers[0][0][0] == b"new"


def watches(client):
    events, cancel = client.watch_prefix("/watched/")
    client.put("/watched/a", "1")
    client.delete("/watched/a")
    first, second = next(events), next(events)
    assert isinstance(first, etcd3.events.PutEvent) and (first.key, first.value) == (b"/watched/a", b"1")
    assert isinstance(second, etcd3.events.DeleteEvent) and second.key == b"/watched/a"
    cancel()
    assert list(events) == []

    seen = threading.Event()
    watch = client.add_watch_callback("/called", lambda _: seen.set())
    client.put("/called", "x")
    assert seen.wait(30)
    client.cancel_watch(watch)


def leases(client):
    lease = client.lease(60)
    client.put("/leased", "x", lease=lease)
    assert client.get("/leased")[1].lease_id == lease.id
    assert lease.granted_ttl == 60 and 0 < lease.remaining_ttl <= 60
    assert lease.keys == [b"/leased"]
    assert lease.refresh()[0].TTL == 60
    lease.revoke()
    assert client.get("/leased") == (None, None)


def locks(client):
    # The library cannot wait for a lock with the version of tenacity in Debian 12.
    with client.lock("resource", ttl=30) as lock:
        assert lock.is_acquired()
        assert not client.lock("resource").is_acquired()
        assert lock.refresh()[0].TTL == 30
    assert not lock.is_acquired()


def cluster(client):
    assert [m.client_urls for m in client.members] == [["http://" + sys.argv[1]]]
    assert client.status().version.startswith("3.")
    assert list(client.list_alarms()) == []


with connect() as c:
    for part in keys, transactions, watches, leases, locks, cluster:
        part(c)
        print(part.__name__, flush=True)
