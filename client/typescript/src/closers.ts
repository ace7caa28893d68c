// Tracks everything that a client has opened, so that `Client.close` can end it.
import { offAbort, onAbort, stoppingAt } from "./abort.js";
import { DoozerError } from "./errors.js";
import { checkSignal } from "./slips.js";

/** The functions that close the watches, mirrors, registrations and sessions of a client. */
export class Closers {
  readonly #open = new Set<() => unknown>();
  readonly #first = new Set<() => Promise<unknown>>();
  #closing: Promise<unknown> | undefined; // undefined until the client is closed

  /** Throws if the client is closed. */
  checkOpen(): void {
    if (this.#closing) throw new DoozerError("the client is closed");
  }

  /** Like `add`, but `closeAll` waits for this function before it calls those of `add`. The function must not throw. */
  addFirst(stop: () => Promise<unknown>): () => void {
    this.#first.add(stop);
    return () => void this.#first.delete(stop);
  }

  /** Registers a function for `closeAll` to call. Returns a function that unregisters it. */
  add(close: () => unknown): () => void {
    this.#open.add(close);
    return () => void this.#open.delete(close);
  }

  /**
   * Runs `open`, and returns the object that it has opened. If the client is closed or `signal` aborts meanwhile, the signal passed to
   * `open` is aborted, any result is closed, and the call rejects with the reason.
   */
  async whileOpening<T extends { close(): unknown }>(open: (signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    checkSignal(signal);
    signal?.throwIfAborted();
    this.checkOpen();
    const closed = new AbortController();
    const forget = this.add(() => closed.abort(new DoozerError("the client was closed during this call")));
    try {
      const opened = await stoppingAt(signal, () => closed.abort(signal?.reason), open(closed.signal));
      if (!closed.signal.aborted) return opened;
      await opened.close();
      throw closed.signal.reason;
    } catch (why) {
      throw closed.signal.aborted ? closed.signal.reason : why;
    } finally {
      forget();
    }
  }

  /**
   * Returns the generator that `begin` creates. `begin` gets a controller `end`, which is aborted when `signal` aborts, when the client is
   * closed, or when the caller invokes the generator's `return`.
   */
  whileYielding<T>(signal: AbortSignal | undefined, begin: (end: AbortController) => AsyncGenerator<T, void, undefined>): AsyncGenerator<T, void, undefined> {
    checkSignal(signal);
    this.checkOpen();
    const end = new AbortController();
    const stop = () => end.abort(signal?.reason);
    onAbort(signal, stop);
    const forget = this.add(stop);
    end.signal.addEventListener("abort", () => {
      offAbort(signal, stop);
      forget();
    });
    if (signal?.aborted) stop();

    const generator = begin(end);
    const finish = generator.return.bind(generator);
    generator.return = (value) => {
      end.abort(); // Without the abort, `return` would first wait for the generator's next value.
      return finish(value);
    };
    return generator;
  }

  /** Calls all registered functions. Waits until they have finished, and also those of earlier calls of `closeAll`. */
  async closeAll(): Promise<void> {
    this.#closing ??= Promise.resolve(); // The functions can run code of the program, which must not open anything.
    if (this.#first.size > 0) await Promise.all([...this.#first].map((stop) => stop()));
    const ends = [...this.#open].map(async (close) => close());
    this.#closing = Promise.allSettled([this.#closing, ...ends]).then(() => undefined);
    await this.#closing;
    await Promise.all(ends);
  }
}
