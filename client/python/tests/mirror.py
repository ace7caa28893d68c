"""Mirror files while a cluster has trouble. See internal/test/ext/clients/mirrors_test.go. The addresses of the nodes are the first argument.

It prints each new state, as the mirror has it and as its changes make it, until standard input ends.
"""

from __future__ import annotations

import json
import sys
import threading
import time

import doozer


def main() -> None:
    mirror = doozer.Client(sys.argv[1], timeout=60).mirror("/m/**")
    files = dict(mirror.view)
    problems = []

    def follow() -> None:
        for changes in mirror.changes():
            for path, old, new in changes:
                if files.get(path) != old:
                    problems.append(f"{path} was {files.get(path)}, not {old}")
                if new is None:
                    del files[path]
                else:
                    files[path] = new

    def show() -> None:
        shown = None
        while reader.is_alive():
            behind = mirror.problem is not None
            states = [{path: file.text for path, file in state.items()} for state in (mirror.view, dict(files))]
            now = {"view": states[0], "changes": states[1], "behind": behind, "problems": problems}
            if now != shown:
                shown = json.loads(json.dumps(now))
                print(json.dumps(now), flush=True)
            time.sleep(0.02)

    follower = threading.Thread(target=follow)
    follower.start()
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    try:
        show()
    finally:
        mirror.close()
    follower.join()


main()
