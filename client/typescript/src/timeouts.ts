// The timeouts by which the client waits for nodes, and leaves them. The pauses that grow with each failure are in backoff.ts. The head of
// failover.ts defines the terms.

// Timeouts of DNS lookups

/** Milliseconds after which a DNS lookup is late, so that a new connection uses the host's last known addresses. */
export const lookupLate = 200;
/**
 * Replaces `lookupLate` for a request through `fetch`. It is longer, because using the last known addresses bypasses `fetch` with its proxy
 * and certificates.
 */
export const lookupLateForFetch = 1000;
/** Milliseconds for which the result of a DNS lookup is reused, so that a probe and the connection after it share one lookup. */
export const lookupFresh = 1000;

// Timeouts of connections

/** Milliseconds that each of the TCP handshake, the TLS handshake and a ping may take, before a request goes to the next node. */
export const connectTime = 2000;
/**
 * Milliseconds for which an unfinished handshake or an unanswered renewal stays open. A renewal stays open for its lease, if that is
 * longer.
 */
export const longestAttempt = 30_000;
/** Milliseconds for which the client keeps an idle connection of its own open. A node would close it after a minute. */
export const idleTime = 30_000;
/**
 * Milliseconds of silence after which TCP sends keep-alive probes on the client's own connections. This exceeds the usual time between two
 * renewals, so their connection needs no probes.
 */
export const keepAliveTime = 4000;
/**
 * Milliseconds for which the `fetch` of Node.js keeps an idle connection. The spare connections that the clients of a process share last as
 * long.
 */
export const fetchIdleTime = 4000;
/**
 * If a node has not answered for this many milliseconds, the client pings it before a write. The ping finds a dead machine before the write
 * is sent, whose outcome would then be unknown.
 */
export const maxIdleForWrite = 4000;
/** The client leaves a node that has answered nothing for this many milliseconds, while callers have aborted their requests to it. */
export const maxSilence = 900;
/** Milliseconds between two retries at a node that keeps failing, for all requests of a client together. */
export const redialPause = 250;
/** The most milliseconds that a renewal or the check of a lock waits for an earlier one to end, in order to reuse its connection. */
export const queueTime = 1000;

// Timeouts of requests

/**
 * After one node has answered `TooLate`, a request keeps asking the other nodes for this many milliseconds. They may have a longer history,
 * but still be starting.
 */
export const lateTime = 1000;
/** Milliseconds for which a node holds a request for a revision that it has not reached yet. */
export const reachTime = 5000;
/**
 * A request begins another attempt only if more than this many milliseconds are left. An attempt that times out while it connects looks as
 * if it was sent, which would make the outcome of a write unknown.
 */
export const shortest = 100;
/** The most milliseconds that a node may stay silent after a long poll should have ended. */
export const maxOvertime = 3000;
/** The most milliseconds that an attempt waits for a silent node, even if the caller has set no timeout. */
export const maxPatience = 300_000;
/** Milliseconds for which a write is sent again after a lost answer, if its caller has set no timeout. */
export const resendTime = 10_000;
/** Milliseconds for which new writes use a stamp, which is the token from a node that dates their ids. Then a write asks for a new one. */
export const stampFresh = 30_000;
/**
 * After a request to /v1/stamp has failed and another route has worked, writes get their stamps from that route for this many milliseconds.
 */
export const blockedTime = 600_000;

// Timeouts of late requests, which are hedged: sent to a further node while the first attempt stays open

/** The least milliseconds without progress after which a request counts as late, however quick the earlier answers were. */
export const leastLate = 150;
/** The assumed speed of a slow upload, in bytes per millisecond. A request with a body gets that upload time before it counts as late. */
export const slowUpload = 100;
/** After a search for a quicker node, no other search begins for a pause. These are its first and its longest value, in milliseconds. */
export const searchPause = [500, 30_000] as const;
/**
 * If no search for a quicker node begins for this many milliseconds after a `searchPause`, the pause returns to its first value. A slow
 * answer delays redials for the same time.
 */
export const searchCalm = 10_000;
/**
 * Milliseconds without progress after which a request is late if the client has measured no latency yet. A redial waits at least this
 * long if the answers name no node. After this time, a late call also ignores the pause between searches.
 */
export const overdue = 3000;
/** The pause between two hedges of a call doubles up to this many milliseconds. */
export const hedgePause = 1000;
/**
 * The most milliseconds by which a large write postpones its hedge because its node still answers other requests. There is a limit, because
 * the write's own connection may be dead.
 */
export const longestWork = 10_000;
/** A client with a single address that has never had an answer opens a second connection after this many milliseconds of silence. */
export const firstRedial = 500;
/** Milliseconds in which the token bucket `Redials` gains one token, and so allows one further connection. */
export const redialRefill = 4000;
/**
 * Milliseconds for which an attempt stays open after another attempt of the same call has won. An answer in this time saves its connection.
 */
export const loserTime = 2000;

// Timeouts for the choice of a node

/** A node counts as equally near as another if its round trip takes at most this many milliseconds longer. */
export const near = 6;
/** The most milliseconds that a survey of the nodes takes. It is also the least pause between two surveys that failures cause. */
export const surveyTime = 1000;
/** Milliseconds for which surveys skip a node that has failed, and hedges try it last. */
export const avoidTime = 10_000;
/** The most milliseconds before a client at a far node first looks for a nearer one. */
export const firstLook = 8000;
/** The most milliseconds before a client at a sick node looks again, after its first look has found no healthy node. */
export const sickLook = 1000;
/** The pause between two looks for a better node doubles from `firstLook` or `sickLook` up to this many milliseconds. */
export const lastLook = 30_000;
/**
 * For this many milliseconds after a client has left a sick node (one that is slow or has lost its quorum), it delays a further such move.
 * The moving clients may be what makes the nodes sick.
 */
export const sickMemory = 1_200_000;
/** The least and the most milliseconds that a client stays at a sick node, if it has left another sick node within `sickMemory`. */
export const sickStay = [30_000, 480_000] as const;
/**
 * Milliseconds for which a client ignores further reports that its node is crowded: after it has moved, and after it has found no other
 * node. The pause doubles with each repetition, up to `most`.
 */
export const crowdedPause = { moved: 20_000, stayed: 60_000, most: 3_600_000 } as const;

// Timeouts of sessions. Those that are fractions of the lease are in `nextRenewalStep` in renewal.ts.

/**
 * The most milliseconds between two checks of a session's lease. One long timer would not do, because the clock jumps when the machine has
 * slept.
 */
export const clockCheck = 1000;
/**
 * Renewals are sent when the wall clock is at a multiple of this many milliseconds, so that the renewals of many clients wake a node
 * together.
 */
export const renewalGrid = 100;
/**
 * Milliseconds for which releasing a lock or closing a session waits for the cluster. Further attempts run in the background, and do not
 * delay the exit of a program.
 */
export const releaseTime = 2000;

/** After one release has timed out, further releases wait only this many milliseconds. This lasts for one `releaseTime`. */
export const shortReleaseTime = 100;
/** The most seconds of a long poll for a lock or a leader. Polls are short, because a dead node shows only when a poll fails to end. */
export const longestWait = 5;
/** The least seconds of a long poll for a lock or a leader. The spread of a busy node is added, up to `longestWait`. */
export const quickWait = 3;
/** Between long polls, the client checks its node at most once every `checkSpreads * spread` milliseconds. */
export const checkSpreads = 50;
/**
 * A request for a lock whose answer was lost may still join the lock's queue later. The session checks for such a place at growing
 * intervals, of at most this many milliseconds.
 */
export const longestDelay = 64_000;

// Timeouts of watches. A beat is the event without data that a node sends regularly to show that it is alive.

/** Milliseconds between two beats of a stream, unless its node names a shorter interval. */
export const longestBeat = 10_000;
/**
 * The most milliseconds by which a stream's beat may be late before the client suspects the node. Once another request has had an answer,
 * the stream gets this time once more before it is given up.
 */
export const beatMargin = 2000;
/** The least milliseconds by which a stream's beat may be late. This margin applies with few clients on a quick network. */
export const leastMargin = 1000;
/** The interval between a stream's beats that the client asks the node for, in milliseconds. */
export const wantedBeat = 1000;
/**
 * A beat interval below this many milliseconds shows that the node has few clients. Its streams may then all move at once, without a pause.
 */
export const quickBeat = 3000;
/**
 * Replaces the second `beatMargin` at a node with few clients: once another request has had an answer, a silent stream gets only this many
 * more milliseconds.
 */
export const quickMargin = 250;
/** If a stream's frequent beats bring no new revision for this many milliseconds, the client checks whether the cluster has one. */
export const stuckTime = 2500;
/** The least milliseconds for which a shared stream stays open before it reopens to add new watches. */
export const batchTime = 200;
/**
 * With TLS, a new shared stream opens `pause` milliseconds after a mirror or a registration has opened, so that the next ones need no
 * further handshake. While another one is opening, the stream waits longer, up to `most` milliseconds.
 */
export const gatherTime = { pause: 20, most: 1000 } as const;
/** Milliseconds after which a watch that has begun with a stream of its own joins the shared one. */
export const aloneTime = 1000;
/** Milliseconds for which a new watch with a stream of its own counts against `maxAlone` in sharing.ts, unless it ends sooner. */
export const placeTime = 5000;
/** Milliseconds for which no watch joins a shared stream, after a node or a proxy has refused one. */
export const unsharedTime = 60_000;
/** The least milliseconds before a registration's watch reopens a stream of its own. */
export const shortestPause = 2000;
/** The most milliseconds before a registration's watch reopens a stream of its own. */
export const longestPause = 10_000;
/** The report of a watch's end waits for this many milliseconds, so that a program that closes all its watches sends none. */
export const endDelay = 100;
/** Milliseconds for which a mirror's report waits for those of the stream's other mirrors, so that they share a request. */
export const reportDelay = 2;
/** A mirror that has not reached an ask says so after this many milliseconds. Most checks end sooner, and then one report is enough. */
export const behindDelay = 100;
/** The least milliseconds between two rejections that a mirror reports unasked. */
export const unaskedPause = 1000;
/** The milliseconds for each step of a request with reports: the dial, the handshake and the answer. */
export const reportTimeout = 5000;
/** The first and the greatest limit of the random pause before reports are sent again, in milliseconds. */
export const reportPause = { first: 50, most: 4000 } as const;
