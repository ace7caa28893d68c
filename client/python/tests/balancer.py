"""Behind a load balancer, a client keeps the connections that work. See fakeBalancer in internal/test/ext/clients/balancer_test.go."""

import socket
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor, wait

import doozer

url, ca = sys.argv[1:]
find = socket.getaddrinfo
socket.getaddrinfo = lambda _, *more: find("127.0.0.1", *more)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
tls.load_verify_locations(cadata=ca)


def while_reading(call):
    db = doozer.Client(url, tls=tls, timeout=30)
    db.get("/a")
    result = ThreadPoolExecutor().submit(call, db)
    while not wait([result], 0.05).done:
        db.get("/a")
    db.close()
    return result.result()


def write_stuck(db):
    # On a slow machine, the write would follow the redial of a late read.
    db._nodes.choice.lateness.limit = lambda is_write: 0.15 if is_write else 30
    return db.set("/stuck", "x")


while_reading(lambda db: db.get("/late"))
assert while_reading(write_stuck) == 2
print("all is well")
