"""A typical program, whose connections internal/test/ext/clients/sharing_test.go counts. It prints each value that all its watches and mirrors have."""

import sys

import doozer
from doozer import _resumer

_, FILE, NAME = sys.argv
db = doozer.Client.from_file(FILE, timeout=60)
vars(db.nodes.choice).update(_ring=[0, 1, 2], first=0, _margin=600, look_around=lambda: None)  # a busy machine makes a node far or sick by chance

# No answer, beat or turn is late.
db.nodes.choice.lateness.limit = lambda *_, **__: 600
db.nodes.choice.lateness.beat_margin = lambda: 600
_resumer.BEAT_MARGIN = _resumer.STANDSTILL = 600
for pool in db._nodes._pools:
    for turns in pool.turns, pool.renewal_turns:
        turns.enter = lambda ticket, _, enter=turns.enter: enter(ticket, 600)

server = db.register("/trials/servers", NAME, "me")
lock = db.session().lock("/trials/locks/" + NAME)
mirrors = [db.mirror("/trials/value") for _ in range(3)]
watches = [db.watch("/trials/value") for _ in range(5)]
print("ready", flush=True)

for first, *others in zip(*watches):
    for mirror in mirrors:
        mirror.wait(first.rev)
    assert others == [first] * 4 and lock.held and server.state == "alive"
    print(first.value.decode(), flush=True)
