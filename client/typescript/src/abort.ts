// Lets any number of waits share one listener of a signal. Node.js warns of a leak at the eleventh listener, although a session can
// rightly wait for many locks, and a program can end many watches with one signal.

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
