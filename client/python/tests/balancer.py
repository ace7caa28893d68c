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


while_reading(lambda db: db.get("/late"))
assert while_reading(lambda db: db.set("/stuck", "x")) == 2
print("all is well")
