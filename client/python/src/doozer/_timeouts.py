"""The times by which the client waits for nodes, and leaves them. Pauses that grow are in _attempts.Backoff."""

# Names
LOOKUP_LATE = 0.2  # seconds of a lookup, after which a dial uses the last known addresses
LOOKUP_FRESH = 30.0  # seconds for which an answer can replace a lookup

# Connections
CONNECT_TIMEOUT = 2.0  # seconds for each of these: find the address of a name, connect, agree on TLS
LONGEST_ATTEMPT = 30.0  # seconds for which a handshake or a renewal stays open; a renewal has at least its lease
MAX_WAIT = 300.0  # seconds that any call waits for the other side, even if the caller has no limit
MAX_IDLE = 30.0  # seconds after which a connection is not used again; a node closes it after a minute
MAX_IDLE_FOR_WRITE = 0.5  # seconds after which a ping precedes a write: it finds a dead machine before anything is sent
MAX_SILENCE = 0.9  # seconds of cancelled requests without any answer, after which the client leaves a node
REDIAL_PAUSE = 0.25  # seconds between two redials of all requests together
SLOW_DIAL = 0.05  # seconds after which a renewal that dials takes a free connection of the calls, and between its looks for one
QUEUE_TIME = 1.0  # seconds that a renewal or a new watch waits for the connection of another one, at most

# Requests
REACH_TIME = 5.0  # seconds that a node waits for a revision which it has not reached
LATE_TIME = 1.0  # seconds after a "too late" in which the nodes that have not said so are asked again: they may be starting
MAX_OVERTIME = 3.0  # seconds that a node may be silent after the end of a long poll
STAMP_AGE = 30.0  # seconds after which a write asks for a new stamp
BLOCKED_TIME = 600.0  # seconds for which writes ask at another route, after /v1/stamp has failed

# Late calls
LEAST_LATE = 0.15  # seconds of silence before which no call is late
HEDGE_PAUSE = 1.0  # seconds up to which the time between the hedges of a call doubles
SEARCH_PAUSE = 0.5, 30.0  # the least and the most seconds between two searches; the pause doubles
SEARCH_MEMORY = 10.0  # seconds after the end of that pause, from which it is the least again. A slow answer counts for as long
LONG_SILENCE = 3.0  # seconds after which a late call ignores that pause, and redials an only address whose nodes send no names
LONGEST_WORK = 10.0  # seconds by which a working node can postpone the hedge of a large write, whose own connection may be dead
FIRST_REDIAL = 0.5  # seconds of silence after which a client without any answer redials an only address
REDIAL_REFILL = 4.0  # seconds in which a client earns a redial

# The choice of a node
NEAR = 0.006  # seconds by which a round trip may be longer, for a node that counts as equally near
SURVEY_TIME = 1.0  # seconds for a survey at most, and the least pause between two that follow failures
AVOID_TIME = 10.0  # seconds for which a node that has failed is not probed
FIRST_LOOK = 8.0  # the longest pause, in seconds, before a client at a far node looks for a nearer one
SICK_LOOK = 1.0  # the same after a client at a sick node has found no healthy one
LAST_LOOK = 30.0  # these pauses double up to this
SICK_MEMORY = 1200.0  # seconds for which a move from a sick node slows the next one: the moving clients may be the cause
SICK_STAY = 30.0, 480.0  # the least and the most seconds before such a next move
CROWDED_PAUSE = 20.0, 60.0, 3600.0  # seconds for which "crowded" is ignored after a move, after a futile search, and at most; they double

# Sessions; the parts of a lease are in _renewal.next_renewal_step
CLOCK_CHECK = 1.0  # seconds between two looks at the clock, which jumps when the machine has slept
RENEWAL_GRID = 0.1  # renewals are sent at multiples of so many seconds of the time of day, so that those of a fleet wake a node together
WAIT = 5  # the most seconds of a long poll for a lock or a leader; only its end shows that a node is silent
QUICK_WAIT = 3  # the least seconds of such a poll; the spread is added
CHECK_SPREADS = 50  # each second of the spread puts so many seconds between two checks of a poll's node
GRACE = 2.0  # seconds that a cancelled call waits for its request, and again to undo it; also for a release after an interruption
DOUBT = 64.0  # the most seconds between two looks for the place of a lost request without an id

# Watches
BEAT = 10.0  # seconds between two beats of a watch, unless its node names a shorter time
QUICK_BEAT = 1.0  # the time that the client asks for
USUAL_BEAT = 3.0  # a shorter one shows that the node has few clients
QUICK_MARGIN = 0.25  # replaces the second BEAT_MARGIN at such a node
STANDSTILL = 2.5  # seconds of beats without a new revision, after which the client compares that of the cluster
BEAT_MARGIN = 2.0  # seconds by which a beat may be late at most, and again after another request was answered
LEAST_MARGIN = 1.0  # the least: among few clients, on a quick network
CONFIRM_PAUSE = 4.5  # seconds between two beats that a mirror takes note of
BATCH_TIME = 0.2  # seconds for which a shared stream stays open before it reopens with new watches
ALONE_TIME = 1.0  # seconds after which a watch that has begun alone joins the shared stream
BUSY_TIME = 3.0  # seconds in which _watch.BUSY_WAITS make a watch busy, and for which it then stays alone
PLACE_TIME = 5.0  # seconds for which a watch that has begun alone counts against _sharing.MAX_ALONE, unless it is closed
UNSHARED_TIME = 60.0  # seconds for which no watch joins a shared stream after a refusal
RECONNECT_PAUSE = 2.0, 10.0  # seconds before the watch of the own file continues: renewals and mirrors come first

# Backoff
REQUEST_PAUSE = 0.02, 1.0  # the first and the greatest limit of the random pause after a request has failed at all nodes
RENEWAL_PAUSE = 0.25, 2.0  # the first and the greatest limit of the random pause after a renewal has failed at all nodes
WATCH_PAUSE = 1.0, 4.0  # the first and the greatest limit of the random pause before a failed stream reopens
