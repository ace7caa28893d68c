// Lets any number of waits share one listener of a signal. Node.js warns of a leak at the eleventh listener, although a session can
// rightly wait for many locks, and a program can end many watches with one signal.

/** The option of each call that waits for the cluster. */
export interface CallOptions {
  /** Ends the call at once, with its reason as the error. A write may still happen. What the call has returned stays open. */
  signal?: AbortSignal | undefined;
}

/** The calls that wait for each signal. A signal has the listener `notifyAll` only while it has an entry here. */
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

/** Cancels `onAbort`. */
export function offAbort(signal: AbortSignal | undefined, call: () => void): void {
  if (!signal) return;
  const calls = waiting.get(signal);
  if (!calls?.delete(call) || calls.size > 0) return;
  waiting.delete(signal);
  signal.removeEventListener("abort", notifyAll);
}

/** Waits for some work, and calls `stop` if the signal aborts meanwhile. */
export async function stoppingAt<T>(signal: AbortSignal | undefined, stop: () => void, work: Promise<T>): Promise<T> {
  onAbort(signal, stop);
  try {
    return await work;
  } finally {
    offAbort(signal, stop);
  }
}
