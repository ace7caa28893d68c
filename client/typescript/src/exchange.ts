import { errorOf } from "./errors.js";
import { after } from "./time.js";
import { connectTime, longestBeat } from "./timeouts.js";
import type { Sending, Transport } from "./transport.js";

/** What came is not the answer of a node. Often a proxy says so that it has lost the node. */
export class NoAnswer extends Error {}

/** A request to one node with its answer. It ends when nothing comes for too long, when the time is over, or with a signal. */
export class Exchange {
  private readonly stop = new AbortController();
  private timer: ReturnType<typeof setTimeout> | undefined;
  private readonly pass = () => {
    clearTimeout(this.timer);
    this.stop.abort(this.signal?.reason);
  };

  constructor(
    private readonly signal: AbortSignal | undefined,
    private silence: number, // in milliseconds
    private end: number, // by performance.now()
  ) {
    signal?.addEventListener("abort", this.pass);
    if (signal?.aborted) this.pass();
  }

  /** Sends the request, and returns the answer when its headers are there. */
  fetch(url: string, init: Sending, transport: Transport = fetch): Promise<Response> {
    const [dialed, silence] = [performance.now(), this.silence];
    const onStep = (): void => {
      this.silence = silence + Math.min(performance.now() - dialed, connectTime); // on such a network, the node needs as long for its quorum
      this.wait();
    };
    this.wait();
    return transport(url, { ...init, redirect: "manual", cache: "no-store", signal: this.stop.signal, onStep });
  }

  private wait(): void {
    clearTimeout(this.timer);
    const left = Math.min(this.silence, this.end - performance.now());
    if (left === Infinity || this.stop.signal.aborted) return; // a timer would keep the program from ending
    this.timer = after(left, () => this.stop.abort(new NoAnswer("no complete answer in time")));
  }

  /** Yields the parts of the answer as they come. */
  async *parts(answer: Response): AsyncGenerator<Uint8Array, void, undefined> {
    const reader = answer.body?.getReader();
    while (reader) {
      this.wait();
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  }

  /** Lets the answer last, as long as nothing is silent for so many milliseconds. */
  keep(silence: number): void {
    clearTimeout(this.timer);
    [this.silence, this.end] = [silence, Infinity];
  }

  /** Ends the answer, if it has not ended. */
  close(): void {
    clearTimeout(this.timer);
    this.signal?.removeEventListener("abort", this.pass);
    this.stop.abort();
  }
}

/** An event with its fields. A comment can come with an id alone. */
export type Event = Map<string, string>;

/** Returns the error in an event if that ends a watch because the rights of its user have changed. */
export function rightsChangeIn(event: Event | undefined): Error | undefined {
  if (event?.get("event") !== "end") return undefined;
  try {
    const told = JSON.parse(event.get("data") ?? "") as { error: string; detail?: string; reason?: string };
    return told.reason === "RIGHTS_CHANGED" ? errorOf(410, told.error, told.detail ?? "", told.reason) : undefined;
  } catch {
    return undefined; // like any other end
  }
}

/** A stream of events. */
export class Stream {
  private constructor(
    private first: Event | undefined,
    private readonly events: AsyncGenerator<Event, void, undefined>,
    readonly exchange: Exchange,
    readonly node: number, // its index
    readonly beat: number, // milliseconds between two events at most
    private readonly isOutdated: () => boolean, // its cluster may be superseded
  ) {}

  /** Waits for the first event. Later ones may come after so many milliseconds. */
  static async begin(exchange: Exchange, answer: Response, silence: number, node: number, isOutdated: () => boolean): Promise<Stream> {
    const events = eventsIn(exchange.parts(answer));
    const first = await events.next();
    if (first.done || (first.value.get("event") === "end" && !rightsChangeIn(first.value))) throw new NoAnswer("the stream has ended at once");
    exchange.keep(silence);
    return new Stream(first.value, events, exchange, node, Number(answer.headers.get("Doozer-Beat-Ms")) || longestBeat, isOutdated);
  }

  /** Returns the next event, or undefined if the stream has ended or broken. */
  async next(): Promise<Event | undefined> {
    const first = this.first;
    this.first = undefined;
    if (first) return first;
    try {
      const { value } = await this.events.next();
      return this.isOutdated() ? undefined : (value ?? undefined);
    } catch {
      return undefined;
    }
  }

  close(): void {
    this.exchange.close();
  }
}

async function* eventsIn(parts: AsyncGenerator<Uint8Array, void, undefined>): AsyncGenerator<Event, void, undefined> {
  const decoder = new TextDecoder();
  let rest = "";
  let event: Event = new Map();
  for await (const part of parts) {
    const lines = (rest + decoder.decode(part, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line === "") {
        yield event;
        event = new Map();
      } else if (!line.startsWith(":")) {
        const colon = line.indexOf(":");
        event.set(line.slice(0, colon), line.slice(colon + 1).replace(/^ /, ""));
      }
    }
  }
}
