"""Write to nodes whose handshakes are late. See internal/test/ext/clients/reconnect_test.go, which has the arguments."""

import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor

from stalls import ignore_stalls, skip

import doozer

ignore_stalls()
urls, ca, release = sys.argv[1:]
find = socket.getaddrinfo
socket.getaddrinfo = lambda _, *more: find("127.0.0.1", *more)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.load_verify_locations(cadata=ca)

db = doozer.Client(urls, tls=tls, timeout=0.6)
for _ in range(3):
    why = ThreadPoolExecutor().submit(db.set, "/a", "x").exception()
    assert isinstance(why, doozer.Unavailable), repr(why)
doozer.Client(release, timeout=60).get("/a")
db.timeout = 60
db.set("/a", "x")
skip(5)
db.set("/a", "x")
if "ON_LOOP" in globals():
    db.close()
print("all is well")
