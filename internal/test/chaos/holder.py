"""Takes a lock again and again, and prints when it held it: the token, and the first and the last moment, in nanoseconds of the monotonic clock."""

import random
import sys
import time

import doozer

client_file, path, seed = sys.argv[1:]
random.seed(seed)
db = doozer.Client.from_file(client_file)
while True:
    time.sleep(random.random() / 10)
    try:
        with db.session() as session:
            while session.alive:
                with session.lock(path) as lock:
                    begun = held = time.monotonic_ns()
                    until = 0
                    end = begun + random.randrange(random.choice([500_000_000] * 9 + [8_000_000_000]))  # as holdLock
                    while session.alive and held < end:  # it was alive after the moment held
                        until = held
                        time.sleep(0.005)
                        held = time.monotonic_ns()
                    if until:
                        print(lock.token, begun, until, flush=True)
    except doozer.DoozerError:
        pass
