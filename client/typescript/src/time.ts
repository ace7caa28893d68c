const longest = 2 ** 31 - 1; // milliseconds; setTimeout takes more for 1

/** Calls a function after so many milliseconds, or after 24 days if that is less. */
export const after = (ms: number, call: () => void): ReturnType<typeof setTimeout> => setTimeout(call, Math.min(Math.max(ms, 0), longest));

/** Waits, unless one of the signals ends that. */
export function sleep(ms: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
  return new Promise((resolve) => {
    if (signals.some((signal) => signal?.aborted)) return resolve();
    const end = () => {
      clearTimeout(timer);
      for (const signal of signals) signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = after(ms, end);
    for (const signal of signals) signal?.addEventListener("abort", end);
  });
}

/** Waits, and does not keep a program in Node.js from ending. */
export const sleepInBackground = (ms: number): Promise<void> => new Promise((resolve) => void (after(ms, resolve) as { unref?(): unknown }).unref?.());

/** Waits for a promise, but not longer than so many milliseconds, or than one of the signals allows. Returns whether it was in time. */
export async function within(promise: Promise<unknown>, ms: number, ...signals: (AbortSignal | undefined)[]): Promise<boolean> {
  const over = new AbortController();
  try {
    return await Promise.race([promise.then(() => true), sleep(ms, over.signal, ...signals).then(() => false)]);
  } finally {
    over.abort();
  }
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
