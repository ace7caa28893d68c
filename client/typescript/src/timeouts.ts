// The times by which the client waits for nodes, and leaves them. Pauses that grow are in backoff.ts.

// Names

/** Milliseconds of a lookup, after which a connection uses the last known addresses. */
export const lookupLate = 200;
/** The same, for a request that then bypasses `fetch`, and so its proxy and certificates. */
export const lookupLateForFetch = 1000;
/** Milliseconds for which an answer replaces a lookup, so that a probe and its connection share one. */
export const lookupFresh = 1000;

// Connections

/** Milliseconds for each of a connection, its handshake and a ping, before a request goes to the next node. */
export const connectTime = 2000;
/** Milliseconds for which a handshake or a renewal stays open. A renewal has at least its lease. */
export const longestAttempt = 30_000;
/** Milliseconds for which an unused connection with the cluster's CA stays open. A node closes it after a minute. */
export const idleTime = 30_000;
/** Milliseconds of silence after which TCP probes such a connection. It exceeds the usual time between renewals. */
export const keepAliveTime = 4000;
/** Milliseconds for which the `fetch` of Node.js keeps an unused connection. The spare connections of a process last as long. */
export const fetchIdleTime = 4000;
/** Milliseconds without an answer, after which a ping precedes a write. It finds a dead machine before anything is sent. */
export const maxIdleForWrite = 4000;
/** Milliseconds of aborted requests without any answer, after which the client leaves a node. */
export const maxSilence = 900;
/** Milliseconds between two redials of all requests together. */
export const redialPause = 250;
/** Milliseconds that a renewal or a new watch waits for the connection of another one, at most. */
export const queueTime = 1000;

// Requests

/** Milliseconds after a "too late" in which the nodes that have not said so are asked again: they may be starting. */
export const lateTime = 1000;
/** Milliseconds that a node waits for a revision which it has not reached. */
export const reachTime = 5000;
/** Milliseconds for another attempt. One that is cut off while it connects looks as if it was sent. */
export const shortest = 100;
/** Milliseconds that a node may be silent after the end of a long poll. */
export const maxOvertime = 3000;
/** Milliseconds that any node may be silent, even if the caller has no limit. */
export const maxPatience = 300_000;
/** Milliseconds for which a write is sent again after a lost answer, if its caller has no limit. */
export const resendTime = 10_000;
/** Milliseconds after which a write asks for a new stamp. */
export const stampFresh = 30_000;
/** Writes ask for stamps at another route for so long, after /v1/stamp has failed. */
export const blockedTime = 600_000;

// Late requests

/** Milliseconds of silence after which a request is late, at least. */
export const leastLate = 150;
/** Bytes of a request that add a millisecond to these. */
export const slowUpload = 100;
/** The first and the longest pause after a search for a quicker node, in milliseconds. */
export const searchPause = [500, 30_000] as const;
/** Milliseconds without a search after that pause, after which it is the first one again. A slow answer counts for as long. */
export const searchCalm = 10_000;
/** After this silence a call of a new client is late. A late call then ignores the pause between searches, and redials an only address of older nodes. */
export const overdue = 3000;
/** The time between the hedges of a call doubles up to this. */
export const hedgePause = 1000;
/** A working node can postpone the hedge of a large write by so much. The write's own connection may be dead. */
export const longestWork = 10_000;
/** After this silence a client without any answer redials an only address. */
export const firstRedial = 500;
/** A client earns a redial in this time. */
export const redialRefill = 4000;
/** Milliseconds for which an attempt stays open after another one has won. */
export const loserTime = 2000;

// The choice of a node

/** Milliseconds by which a round trip may be longer, for a node that counts as equally near. */
export const near = 6;
/** Milliseconds for a survey at most, and the least pause between two that follow failures. */
export const surveyTime = 1000;
/** Milliseconds for which a node that has failed is not probed. */
export const avoidTime = 10_000;
/** The longest pause, in milliseconds, before a client at a far node looks for a nearer one. */
export const firstLook = 8000;
/** The same after a client at a sick node has found no healthy one. */
export const sickLook = 1000;
/** These pauses double up to this. */
export const lastLook = 30_000;
/** Milliseconds for which a move from a sick node slows the next one: the moving clients may be the cause. */
export const sickMemory = 1_200_000;
/** The least and the most milliseconds before such a next move. */
export const sickStay = [30_000, 480_000] as const;
/** Milliseconds for which a client ignores that a node is crowded: after a move, after a futile search, and at most as they double. */
export const crowdedPause = { moved: 20_000, stayed: 60_000, most: 3_600_000 } as const;

// Sessions; the parts of a lease are in nextRenewalStep

/** Milliseconds between two looks at the clock, which jumps when the machine has slept. */
export const clockCheck = 1000;
/** Renewals are sent at multiples of so many milliseconds of the time of day, so that those of a fleet wake a node together. */
export const renewalGrid = 100;
/** Milliseconds for which a call that releases something waits for the cluster. Further attempts do not delay the exit of a program. */
export const releaseTime = 2000;

/** Takes the place of `releaseTime` for one `releaseTime` after a release has used that up. */
export const shortReleaseTime = 100;
/** The most seconds of a long poll for a lock or a leader; only its end shows that a node is silent. */
export const longestWait = 5;
/** The least seconds of such a poll. The spread is added. */
export const quickWait = 3;
/** Each second of the spread puts so many seconds between two checks of a poll's node. */
export const checkSpreads = 50;
/** The most time between two looks for the place of a lost request without an id. */
export const longestDelay = 64_000;

// Watches

/** Milliseconds between two beats of a watch, unless its node names a shorter time. */
export const longestBeat = 10_000;
/** Milliseconds by which a beat may be late at most, and again after another request was answered. */
export const beatMargin = 2000;
/** The least: among few clients, on a quick network. */
export const leastMargin = 1000;
/** Milliseconds between two beats that the client asks for. */
export const wantedBeat = 1000;
/** Only a node with few clients beats more often than each so many milliseconds. Its streams can all move at once. */
export const quickBeat = 3000;
/** Milliseconds by which such a beat may be late after another request was answered. */
export const quickMargin = 250;
/** Milliseconds of such beats without a new revision, after which the client checks whether the cluster has one. */
export const stuckTime = 2500;
/** Milliseconds for which a shared stream stays open before it reopens with new watches. */
export const batchTime = 200;
/** Milliseconds after which a watch that has begun with a stream of its own joins the shared one. */
export const aloneTime = 1000;
/** Milliseconds for which such a watch counts against their limit, unless it ends. */
export const placeTime = 5000;
/** Milliseconds for which no watch joins a shared stream after a refusal. */
export const unsharedTime = 60_000;
/** Milliseconds before the watch of a registration continues by itself, at least. */
export const shortestPause = 2000;
/** The same at most. */
export const longestPause = 10_000;
