// The options that limit the wait for a lock, a semaphore or an election.
import { offAbort, onAbort } from "./abort.js";
import { checkSignal, isPlainObject, checkOptionNames } from "./slips.js";

/** The options of `lock`, `semaphore` and `campaign`. */
export interface LockOptions {
  /** How many milliseconds to wait. After that, the call rejects with `Locked`. By default there is no limit. */
  timeout?: number | undefined;
  /**
   * Aborts the wait at once: the session leaves the queue, and the call rejects with the signal's reason. A lock that the call has already
   * returned stays held.
   */
  signal?: AbortSignal | undefined;
}

/**
 * Validates the last argument of `lock`, `semaphore` or `campaign`, which is an object of options or a bare timeout, and returns it as
 * options. `call` names the method for messages.
 */
export function readLockOptions(call: string, given: number | LockOptions): LockOptions {
  const options = isPlainObject(given) ? (given as LockOptions) : { timeout: given as number };
  const { timeout = Infinity, signal } = options;
  if (typeof timeout !== "number" || Number.isNaN(timeout)) throw new TypeError(`timeout is a number of milliseconds: ${call} takes that, or { timeout, signal }`);
  checkOptionNames(call, options, ["timeout", "signal"]);
  checkSignal(signal);
  return { timeout, signal };
}

/** Runs `work` with a signal that aborts as soon as `first` or `second` does. */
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
