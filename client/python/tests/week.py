"""The Python service of TestOrdinaryWeek, which describes it: week.py NAME ADDRESS ELECTION..."""

import functools
import json
import os
import sys
import threading
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import doozer

name, address, *elections = sys.argv[1:]


def patiently(begin, *args, **named):
    while True:
        try:
            return begin(*args, **named)
        except doozer.Unavailable as why:
            print("waiting for the cluster:", why, file=sys.stderr, flush=True)


def parse(view):
    return view["/config/shop/greeting"].text if "/config/shop/greeting" in view else "hello"


class Shop(BaseHTTPRequestHandler):
    def do_GET(self):
        answer = {"greeting": config.value, "stale": bool(config.problem or shops.problem)}
        try:
            answer["servers"] = [server.name for server in shops.active]
            answer["picked"] = shops.pick().address
        except doozer.NoInstance:
            pass
        except doozer.Denied:
            answer["denied"] = True
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(answer).encode())

    def log_request(self, *_):
        pass


def work(election, leadership):
    act = f"{election} {name} {leadership.token}\n".encode()
    os.write(1, act)  # in one piece, because threads and processes share the output
    if election == name:
        db.commit(leadership.check, doozer.put(f"/shop/worked/{name}", str(leadership.token)))
        while not leadership.wait_lost(0.05):
            os.write(1, act)


with ThreadPoolExecutor(len(elections)) as threads, doozer.Client.from_file() as db:
    config = patiently(db.mirror, "/config/shop/**", save="config.copy", check=parse)
    shops = patiently(db.discover, "shop", save="shops.copy")
    host, port = address.split(":")
    web = ThreadingHTTPServer((host, int(port)), Shop)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    db.register("shop", name, address, doozer.HealthCheck.http(f"http://{address}/"), background=True)
    loops = [threads.submit(db.lead, f"/shop/leaders/{election}", functools.partial(work, election), value=name) for election in elections]
    for loop in wait(loops, return_when=FIRST_COMPLETED).done:
        loop.result()
    sys.exit("an election loop has returned")
