"""The timeouts and intervals of failover, in seconds.

_failover.py defines the terms. testdata/timers.json pairs each timer with its name in TypeScript, and explains the differences.
"""

# Name lookups

# A dial waits this long for a name lookup, and then uses the last known addresses.
LOOKUP_LATE = 0.2
# With asyncio, further dials reuse the result of a name lookup for this long.
LOOKUP_FRESH = 30.0

# Connections

# The limit for each step of a dial: the name lookup, the TCP connect and the TLS handshake.
CONNECT_TIMEOUT = 2.0
# A late handshake or renewal stays open for this long. A renewal stays open for at least its lease.
LONGEST_ATTEMPT = 30.0
# No single wait for a node lasts longer, even if the caller has set no timeout.
MAX_WAIT = 300.0
# A connection that has been idle for longer is not reused. A node closes it after a minute.
MAX_IDLE = 30.0
# A connection that has been idle for longer is pinged before a write, to find a dead machine before the write is sent.
MAX_IDLE_FOR_WRITE = 0.5
# The client leaves a node that has answered nothing for this long while callers cancelled their requests.
MAX_SILENCE = 0.9
# After several failed dials in a row, all requests together retry a node only once in this time.
REDIAL_PAUSE = 0.25
# A renewal whose dial takes this long accepts a connection that a call has freed. It checks for one at the same interval.
SLOW_DIAL = 0.05
# A renewal or a new watch waits at most this long for another one to end, so that it can reuse that connection.
QUEUE_TIME = 1.0

# Requests

# A node waits this long for a requested revision that it has not reached yet.
REACH_TIME = 5.0
# After one node has answered TOO_LATE, the client keeps asking the other nodes for this long, because they may be starting.
LATE_TIME = 1.0
# A node may be silent for at most this long after a long poll should have ended.
MAX_OVERTIME = 3.0
# A write first fetches a new stamp (the token that dates its id) if the client's latest stamp is older than this.
STAMP_AGE = 30.0
# After /v1/stamp has failed and another route has worked, writes fetch their stamps from that route for this long.
BLOCKED_TIME = 600.0

# Late calls

# A call counts as late only after at least this much silence.
LEAST_LATE = 0.15
# The pause between two hedges of a call doubles up to this.
HEDGE_PAUSE = 1.0
# The first and the longest pause between two searches for a quicker node. The pause doubles.
SEARCH_PAUSE = 0.5, 30.0
# If no search begins for this long after a SEARCH_PAUSE has ended, the next pause is the shortest again. A slow answer also delays redials
# for this long.
SEARCH_MEMORY = 10.0
# This silence is too long to be explained by load. A call is then late even without a latency sample, and may search without waiting for
# SEARCH_PAUSE.
LONG_SILENCE = 3.0
# A node that answers probes postpones the hedge of a large write by at most this, because the write's own connection may be dead.
LONGEST_WORK = 10.0
# A client with a single address that has had no answer yet opens another connection after this silence.
FIRST_REDIAL = 0.5
# A client earns one token for a redial in this time. See _failover.Redials.
REDIAL_REFILL = 4.0

# The choice of a node

# A node counts as equally near if its round trip is at most this much longer than the quickest one.
NEAR = 0.006
# A survey of the nodes' distances takes at most this long. Failures cause at most one survey in this time.
SURVEY_TIME = 1.0
# Surveys skip a node for this long after it has failed.
AVOID_TIME = 10.0
# A client at a distant node looks for a nearer node within this time.
FIRST_LOOK = 8.0
# A client at a sick node (one that is slow or has lost its quorum) looks again within this time, if it has found no healthy node.
SICK_LOOK = 1.0
# The pauses that begin with FIRST_LOOK or SICK_LOOK double up to this.
LAST_LOOK = 30.0
# For this long after a move from a sick node, the next such move is delayed. The moving clients may be what makes nodes sick.
SICK_MEMORY = 1200.0
# The shortest and the longest delay of a further move from a sick node within SICK_MEMORY.
SICK_STAY = 30.0, 480.0
# How long the client ignores further requests to leave a crowded node: after a move, after finding no other node, and at most. The
# first two double with each request that the client follows.
CROWDED_PAUSE = 20.0, 60.0, 3600.0

# Sessions. The times that are fractions of the lease are in _renewal.next_renewal_step.

# A session reads the clock at this interval, to notice that the machine has slept.
CLOCK_CHECK = 1.0
# Renewals are sent at multiples of this on the wall clock, so that the renewals of many clients wake an idle node together.
RENEWAL_GRID = 0.1
# The longest wait of a long poll for a lock or a leader. Only the end of a poll shows that its node is silent.
WAIT = 5
# The shortest wait of a long poll for a lock or a leader. The crowd's spread is added to it.
QUICK_WAIT = 3
# Between long polls, the client checks its node every CHECK_SPREADS * spread seconds. See Choice.is_check_due.
CHECK_SPREADS = 50
# A cancelled call waits this long for its open request, and as long again to undo it. An interrupted release also gets this long.
GRACE = 2.0
# The longest pause between two checks whether a lost request without an id has joined the queue of a lock.
DOUBT = 64.0

# Watches

# The time between two beats (heartbeats) of a stream, unless its node announces a shorter time.
BEAT = 10.0
# The time between two beats that the client asks a node for.
QUICK_BEAT = 1.0
# Only a node with few clients sends beats at a shorter interval than this.
USUAL_BEAT = 3.0
# At a node with few clients, a silent stream gets only this much more time after another request was answered.
QUICK_MARGIN = 0.25
# After beats without a new revision for this long, the client reads the cluster's revision, because the stream's node may be cut off.
STANDSTILL = 2.5
# A beat may be late by at most this before the client checks the cluster, and by as much again before it leaves the node.
BEAT_MARGIN = 2.0
# A beat may be late by at least this. The value applies at a node with few clients on a quick network.
LEAST_MARGIN = 1.0
# The beats of a shared stream wake a mirror at most once in this time, to update its age.
CONFIRM_PAUSE = 4.5
# A shared stream stays open for at least this long before it reopens to include new watches.
BATCH_TIME = 0.2
# With TLS, a new shared stream opens this long after a mirror or a registration has opened, so that the next ones need no further
# handshake. While another one is opening, the stream waits longer, up to the second time.
GATHER_TIME = 0.02, 1.0
# A new watch keeps a stream of its own for this long, and then joins the shared stream.
ALONE_TIME = 1.0
# A new mirror waits this long for a shared stream that is opening. Then it asks a node whether its watch is refused.
ACCEPT_TIME = 1.0
# A watch that waits for _watch.BUSY_WAITS events within this time is busy, and gets a stream of its own for as long.
BUSY_TIME = 3.0
# A new watch with a stream of its own counts against _sharing.MAX_ALONE for this long, or until it is closed.
PLACE_TIME = 5.0
# After a node or a proxy has refused a shared stream, watches use streams of their own for this long.
UNSHARED_TIME = 60.0
# The shortest and the longest pause before a registration reopens the watch of its file, so that renewals and mirrors reconnect first.
RECONNECT_PAUSE = 2.0, 10.0

# Reports of mirrors

# A report waits this long for those of the stream's other mirrors, so that they share a request.
REPORT_DELAY = 0.002
# A mirror that has not reached an ask says so after this time. Most checks end sooner, and then one report is enough.
BEHIND_DELAY = 0.1
# The report of a watch's end waits this long, so that a program that closes all its watches sends none.
END_DELAY = 0.1
# The least time between two rejections that a mirror reports unasked.
UNASKED_PAUSE = 1.0
# The time for each step of a request with reports: the dial, the handshake and the answer.
REPORT_TIMEOUT = 5.0

# Backoff

# The first and the greatest limit of the random pause after a request has failed at all nodes.
REQUEST_PAUSE = 0.02, 1.0
# The first and the greatest limit of the random pause after a renewal has failed at all nodes.
RENEWAL_PAUSE = 0.25, 2.0
# The first and the greatest limit of the random pause before a failed stream reopens.
WATCH_PAUSE = 1.0, 4.0
# The first and the greatest limit of the random pause before reports are sent again.
REPORT_PAUSE = 0.05, 4.0
