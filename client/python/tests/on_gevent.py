"""Run a check in the forked worker of a server that gevent has patched: python on_gevent.py cases.py ARGUMENTS"""

from gevent import monkey

monkey.patch_all()

import importlib
import os
import runpy
import socket
import sys
import threading

importlib.import_module("doozer")
servers_end, workers_end = socket.socketpair()
if worker := os.fork():
    sys.exit(os.waitstatus_to_exitcode(os.waitpid(worker, 0)[1]))
servers_end.close()
threading.Thread(target=lambda: workers_end.recv(1) or os._exit(1), daemon=True).start()  # a test may kill the server
del sys.argv[0]
runpy.run_path(sys.argv[0], run_name="__main__")
