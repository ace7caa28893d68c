"""A mirror with TLS works in a process that gevent patches after its fork, as gunicorn --preload -k gevent does."""

import os
import sys

import doozer

db = doozer.Client.from_file(sys.argv[1], timeout=60)
mirror = db.mirror("/trials/gevent/*")
if os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))

from gevent import monkey

monkey.patch_all()

import gevent

gevent.joinall([gevent.spawn(len, mirror) for _ in range(2)], raise_error=True)  # the first requests of the worker
for value in ("1", "2"):
    assert mirror.wait(db.set("/trials/gevent/a", value))["/trials/gevent/a"].text == value
print("all is well", flush=True)
os._exit(0)
