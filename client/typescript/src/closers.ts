// What a client has opened, for `Client.close`.
import { offAbort, onAbort, stoppingAt } from "./abort.js";
import { DoozerError } from "./errors.js";
import { checkSignal } from "./slips.js";

/** The calls that end the watches, mirrors, registrations and sessions of a client. */
export class Closers {
  readonly #open = new Set<() => unknown>();
  #closing: Promise<unknown> = Promise.resolve();

  /** Adds the call that ends something. Returns the call that forgets it, for when it has ended. */
  add(close: () => unknown): () => void {
    this.#open.add(close);
    return () => void this.#open.delete(close);
  }

  /** Opens something. If the client is closed meanwhile, or the program's signal aborts, that aborts the signal of `open`, and is the error. */
  async whileOpening<T extends { close(): unknown }>(open: (signal: AbortSignal) => Promise<T>, signal?: AbortSignal): Promise<T> {
    checkSignal(signal);
    signal?.throwIfAborted();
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

  /** Returns a generator whose work ends with `end`. A signal of the program, `closeAll`, and the generator's `return` abort that. */
  whileYielding<T>(signal: AbortSignal | undefined, begin: (end: AbortController) => AsyncGenerator<T, void, undefined>): AsyncGenerator<T, void, undefined> {
    checkSignal(signal);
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
      end.abort(); // a generator alone would first wait for its next value
      return finish(value);
    };
    return generator;
  }

  /** Ends everything at the same time, and waits for that, and for earlier calls. */
  async closeAll(): Promise<void> {
    const ends = [...this.#open].map(async (close) => close());
    this.#closing = Promise.allSettled([this.#closing, ...ends]).then(() => undefined);
    await this.#closing;
    await Promise.all(ends);
  }
}
