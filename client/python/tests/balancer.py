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

db = doozer.Client(url, tls=tls, timeout=30)
db.get("/a")
late = ThreadPoolExecutor().submit(db.get, "/late")
while not wait([late], 0.05).done:
    db.get("/a")
late.result()
db.close()
print("all is well")
