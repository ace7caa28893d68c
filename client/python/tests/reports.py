"""A program whose mirrors internal/test/ext/clients/reports_test.go looks at. The arguments are a node, a directory, and a folder on disk.

It answers each line of standard input with the same line, when it has done what that says.
"""

from __future__ import annotations

import asyncio
import os
import sys
import threading
import time

import doozer

_, URL, DIR, FOLDER = sys.argv


def check(view: doozer.View) -> int:
    """Return the port. The check of port 1 lasts until the test creates a file."""
    text = view[DIR + "/conf/port"].text
    if not text.isdecimal():
        raise ValueError(text)
    if text == "1":
        print("checking", flush=True)
        while not os.path.exists(FOLDER + "/gate"):
            time.sleep(0.01)
    return int(text)


def name_jobs() -> list[str]:
    """Return the names of the threads or tasks."""
    if "ON_LOOP" in globals():
        return globals()["ON_LOOP"](lambda: [task.get_name() for task in asyncio.all_tasks()])
    return [thread.name for thread in threading.enumerate()]


def fork() -> None:
    """Start a child that follows the files until this process ends."""
    ended, running = os.pipe()
    if os.fork() == 0:
        os.close(running)
        assert settings.value
        os.read(ended, 1)
        os._exit(0)


db = doozer.Client(URL, timeout=60)
settings = db.mirror(DIR + "/conf/*", save=FOLDER + "/copy", check=check)
twins = [db.mirror(DIR + "/conf/*") for _ in range(2)]
registration = db.register(DIR + "/www", "a", "127.0.0.1:80")
service = db.discover(DIR + "/www")
watch = db.watch(DIR + "/plain/*")
changes: list[doozer.Change] = []
reader = threading.Thread(target=lambda: changes.extend(watch))
reader.start()
print("ready", flush=True)

for line in sys.stdin:
    command, _, argument = line.strip().partition(" ")
    if command == "run":
        while settings.value != int(argument):
            time.sleep(0.01)
    elif command == "rest":
        while "doozer-reports" in name_jobs():
            time.sleep(0.01)
    elif command == "close":
        twins.pop().close()
        watch.close()
    else:
        assert command == "fork", command
        fork()
    print(line, end="", flush=True)

db.close()
reader.join()
assert not changes, changes
assert "ON_LOOP" not in globals() or "doozer-reports" not in name_jobs()
