import { offAbort, onAbort } from "./abort.js";

const longest = 2 ** 31 - 1; // milliseconds; setTimeout takes more for 1

/** Calls a function after so many milliseconds, or after 24 days if that is less. */
export const after = (ms: number, call: () => void): ReturnType<typeof setTimeout> => setTimeout(call, Math.min(Math.max(ms, 0), longest));

/** Calls a function after so many milliseconds, or when one of the signals ends the wait. Returns another way to end it. */
export function callAfter(ms: number, signals: (AbortSignal | undefined)[], call: () => void): () => void {
  const end = () => {
    clearTimeout(timer);
    for (const signal of signals) offAbort(signal, end);
    call();
  };
  const timer = after(ms, end);
  if (signals.some((signal) => signal?.aborted)) end();
  else for (const signal of signals) onAbort(signal, end);
  return end;
}

/** Waits, unless one of the signals ends that. */
export const sleep = (ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> => new Promise((resolve) => void callAfter(ms, signals, resolve));

/** Waits, and does not keep a program in Node.js from ending. */
export const sleepInBackground = (ms: number): Promise<void> => new Promise((resolve) => void (after(ms, resolve) as { unref?(): unknown }).unref?.());

/** Waits until the event loop has delivered the I/O that is ready now. Browsers have no `setImmediate`. */
export const awaitIO = (): Promise<void> =>
  new Promise((resolve) => void ((globalThis as { setImmediate?(call: () => void): unknown }).setImmediate ?? setTimeout)(resolve));

/** Waits for a promise, but not longer than so many milliseconds, or than one of the signals allows. Returns whether it was in time. */
export function within(promise: Promise<unknown>, ms: number, ...signals: (AbortSignal | undefined)[]): Promise<boolean> {
  let end = (): void => undefined;
  const over = new Promise<void>((resolve) => (end = callAfter(ms, signals, resolve)));
  return Promise.race([promise.then(() => true), over.then(() => false)]).finally(end);
}

/**
 * Measures the time since it was made, by the clock that has advanced more: one can be set back, and the other one can stop
 * while the machine sleeps.
 */
export class Stopwatch {
  private readonly date = Date.now();
  private readonly steady = performance.now();

  /** It begins at so many milliseconds. */
  constructor(private readonly start = 0) {}

  get elapsed(): number {
    return this.start + Math.max(Date.now() - this.date, performance.now() - this.steady);
  }
}
