"""Take a number ten times per second. The copies of this program get different numbers, unless /counter is set back."""

import contextlib
import signal
import sys
import time

import doozer

for stop in (signal.SIGTERM, signal.SIGINT):
    signal.signal(stop, lambda *_: sys.exit())
db = doozer.Client.from_file()


def next_number() -> int:
    """Add one to the counter, and return the result."""
    while True:
        number, rev = 1, 0
        with contextlib.suppress(doozer.NotFound):
            file = db.get("/counter")
            number, rev = int(file.text) + 1, file.rev
        with contextlib.suppress(doozer.Mismatch):  # another program was faster
            db.set("/counter", str(number), rev=rev)
            return number


while True:
    try:
        print("number", next_number(), flush=True)
        time.sleep(0.1)
    except doozer.DoozerError as why:
        print("trying again:", why, file=sys.stderr)
        time.sleep(1)
