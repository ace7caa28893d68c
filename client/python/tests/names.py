"""Read while the name server fails. See internal/test/ext/clients/reconnect_test.go, which has the arguments."""

import socket
import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from stalls import ignore_stalls, skip

import doozer
from doozer._lookup import Lookup

ignore_stalls()
urls, ca = sys.argv[1:]
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.load_verify_locations(cadata=ca)
find, answering, answer = socket.getaddrinfo, threading.Event(), ["127.0.0.1"]


def find_in_mock(host: str, *more: int) -> list:
    if more[-1] == socket.AI_NUMERICHOST:
        return find(host, *more)
    answering.wait()
    if isinstance(answer, int):
        raise socket.gaierror(answer, "the mock has no address")
    return [found for address in answer for found in find(address, *more)]


def answer_with(new: object) -> None:
    """Let later lookups return addresses, fail with a code, or hang for None."""
    global answer
    answering.set()
    for lookup in list(Lookup.latest.values()):
        lookup.done.wait()
    skip(31)
    if new is None:
        answering.clear()
    else:
        answer = new


def failure(client: doozer.Client) -> str:
    why = ThreadPoolExecutor().submit(client.get, "/any").exception()
    assert isinstance(why, doozer.Unavailable), repr(why)
    return str(why)


socket.getaddrinfo = find_in_mock
first = urls.split(",")[0]
db, hasty = doozer.Client(urls, tls=tls, timeout=30), doozer.Client(first, tls=tls, timeout=0.3)
assert "lookup" in failure(hasty)
answering.set()
db.get("/any")

for outage in (None, socket.EAI_AGAIN):
    answer_with(outage)
    assert db.get("/not-a").rev == db.get("/not-b").rev == 1

answer_with(socket.EAI_NONAME)
assert "lookup" in failure(hasty)
answer_with(["::1"])  # no node listens there
failure(hasty)
answer_with(["::1", "127.0.0.1"])
db.get("/not-b")

# After a timeout, an address gets more than its share.
lookup = Lookup.of("two.test", 1)
lookup.done.wait()
assert [seconds for _, seconds, _ in lookup.turns(2)] == [1, 1]
together = [lookup.turns(100), lookup.turns(100)]
for dial in together:
    next(dial)
skip(100)
lookup.expire()
lookup = Lookup.of("two.test", 1)
for dial in together:
    list(dial)
(_, address), seconds, _ = next(lookup.turns(100))
assert address == ("127.0.0.1", 1) and 50 < seconds < 70, (address, seconds)

if "ON_LOOP" in globals():
    db.close()
    hasty.close()
print("all is well")
