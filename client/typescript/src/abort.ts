// Lets any number of callbacks share one listener of an `AbortSignal`. Node.js warns of a leak at the eleventh listener, although a session
// may wait for many locks, and a program may end many watches with one signal.

/** The options of a call that waits for the cluster. */
export interface CallOptions {
  /**
   * Aborts the call at once, which then rejects with the signal's reason. A write that was already sent may still be applied. After the
   * call has returned, the signal has no effect on its result, such as a session or a mirror.
   */
  signal?: AbortSignal | undefined;
}

/** The callbacks of each signal. A signal has the listener `notifyAll` only while it has an entry here. */
const waiting = new WeakMap<AbortSignal, Set<() => void>>();

function notifyAll(this: AbortSignal): void {
  for (const call of waiting.get(this) ?? []) call();
}

/** Calls a function when a signal aborts. As with `addEventListener`, an earlier abort does not count. */
export function onAbort(signal: AbortSignal | undefined, call: () => void): void {
  if (!signal || signal.aborted) return;
  const calls = waiting.get(signal);
  if (calls) {
    calls.add(call);
    return;
  }
  waiting.set(signal, new Set([call]));
  signal.addEventListener("abort", notifyAll);
}

/** Removes a callback that `onAbort` has registered. */
export function offAbort(signal: AbortSignal | undefined, call: () => void): void {
  if (!signal) return;
  const calls = waiting.get(signal);
  if (!calls?.delete(call) || calls.size > 0) return;
  waiting.delete(signal);
  signal.removeEventListener("abort", notifyAll);
}

/** Waits for `work`, and calls `stop` if the signal aborts meanwhile. */
export async function stoppingAt<T>(signal: AbortSignal | undefined, stop: () => void, work: Promise<T>): Promise<T> {
  onAbort(signal, stop);
  try {
    return await work;
  } finally {
    offAbort(signal, stop);
  }
}
