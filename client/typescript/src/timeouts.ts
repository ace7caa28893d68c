// The times by which the client waits for nodes, and leaves them. Pauses that grow are in backoff.ts.

// Connections

/** Milliseconds for which an unused connection stays open, as with fetch. */
export const idleTime = 4000;
/** Milliseconds of aborted requests without any answer, after which the client leaves a node. */
export const maxSilence = 900;
/** Milliseconds between two redials of all requests together. */
export const redialPause = 250;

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

// The choice of a node

/** Milliseconds by which a round trip may be longer, for a node that counts as equally near. */
export const near = 6;
/** Milliseconds for a survey at most, and the least pause between two that follow failures. */
export const surveyTime = 1000;
/** Milliseconds for which a node that has failed is not probed. */
export const avoidTime = 10_000;
/** The longest pause, in milliseconds, before a client at a far node looks for a nearer one. */
export const firstLook = 8000;
/** That pause doubles up to this. */
export const lastLook = 30_000;

// Sessions

/** Milliseconds that a session in doubt waits for one renewal, if its lease is longer. */
export const longestRenewal = 30_000;
/** Seconds of a long poll for a lock or a leader; only its end shows that a node is silent. */
export const longestWait = 5;
/** Milliseconds in which a node may still carry out a request whose answer was lost. */
export const longestDelay = 64_000;

// Watches

/** Milliseconds after which a watch counts as broken; a node sends something every 10 s. */
export const silence = 15_000;
/** Milliseconds before the watch of a registration continues, at least. */
export const shortestPause = 2000;
/** The same at most. */
export const longestPause = 10_000;
