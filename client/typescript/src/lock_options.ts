// What ends the wait for a lock, a semaphore or an election.
import { offAbort, onAbort } from "./abort.js";
import { checkSignal, isPlainObject, warnOfOptions } from "./slips.js";

/** The options of `lock`, `semaphore` and `campaign`. */
export interface LockOptions {
  /** After so many milliseconds the error is `Locked`. By default there is no limit. */
  timeout?: number | undefined;
  /** Ends the wait at once, with its reason as the error. The session leaves the queue. A lock that the call has returned stays held. */
  signal?: AbortSignal | undefined;
}

/** Returns the options of a call that also takes a timeout in their place, or throws. */
export function readLockOptions(call: string, given: number | LockOptions): LockOptions {
  const options = isPlainObject(given) ? (given as LockOptions) : { timeout: given as number };
  const { timeout = Infinity, signal } = options;
  if (typeof timeout !== "number" || Number.isNaN(timeout)) throw new TypeError(`timeout is a number of milliseconds: ${call} takes that, or { timeout, signal }`);
  warnOfOptions(call, options, ["timeout", "signal"]);
  checkSignal(signal);
  return { timeout, signal };
}

/** Does some work with a signal that aborts with the first of two. */
export async function whileEither<T>(first: AbortSignal, second: AbortSignal | undefined, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  if (!second) return work(first);
  const either = new AbortController();
  const stop = () => either.abort(second.aborted ? second.reason : first.reason);
  if (first.aborted || second.aborted) stop();
  for (const signal of [first, second]) onAbort(signal, stop);
  try {
    return await work(either.signal);
  } finally {
    for (const signal of [first, second]) offAbort(signal, stop);
  }
}
