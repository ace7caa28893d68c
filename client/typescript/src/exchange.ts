import { errorOf } from "./errors.js";
import { unanimous } from "./failover.js";
import { after } from "./time.js";
import { connectTime, longestBeat } from "./timeouts.js";
import type { Sending, Transport } from "./transport.js";

/** The milliseconds between two beats: those that a watch asks for, and those that it gets. */
export const beatHeader = "Doozer-Beat-Ms";

/** What came is not the answer of a node. Often a proxy says so that it has lost the node. */
export class NoAnswer extends Error {}

/** A request to one node with its answer. It ends when nothing comes for too long, when the time is over, or with a signal. */
export class Exchange {
  /** Is called for each step of a handshake, and while the answer arrives. */
  onProgress: ((isConnecting: boolean) => void) | undefined;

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

  /** Whether it has not ended. */
  get isOpen(): boolean {
    return !this.stop.signal.aborted;
  }

  /** Sends the request, and returns the answer when its headers are there. */
  fetch(url: string, init: Sending, transport: Transport = fetch): Promise<Response> {
    const [dialed, silence] = [performance.now(), this.silence];
    const onStep = (): void => {
      this.silence = silence + Math.min(performance.now() - dialed, connectTime); // on such a network, the node needs as long for its quorum
      this.wait();
      this.onProgress?.(true);
    };
    this.wait();
    return transport(url, { ...init, redirect: "manual", cache: "no-store", signal: this.stop.signal, onStep });
  }

  private wait(): void {
    clearTimeout(this.timer);
    const left = Math.min(this.silence, this.end - performance.now());
    if (left === Infinity || this.stop.signal.aborted) return; // a timer would keep the program from ending
    this.timer = after(left, () => this.expire());
  }

  /** Ends the wait for the answer as a timeout. */
  expire(): void {
    this.stop.abort(new NoAnswer("no complete answer in time"));
  }

  /** Yields the parts of the answer as they come. */
  async *parts(answer: Response): AsyncGenerator<Uint8Array, void, undefined> {
    const reader = answer.body?.getReader();
    while (reader) {
      this.wait();
      this.onProgress?.(false);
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

/** Returns the error in an event if that ends a watch as too late at all nodes. */
export function finalErrorIn(event: Event | undefined): Error | undefined {
  if (event?.get("event") !== "end") return undefined;
  try {
    const told = JSON.parse(event.get("data") ?? "") as { error: string; detail?: string; reason?: string };
    return unanimous.includes(told.reason ?? "") ? errorOf(410, told.error, told.detail ?? "", told.reason) : undefined;
  } catch {
    return undefined; // like any other end
  }
}

/** A stream of events. */
export class Stream {
  /** The milliseconds between two events at most. */
  readonly beat: number;
  /** The id after which a watch begins. It is empty at nodes without shared streams. */
  readonly position: string;
  /** The glob of the watch is the path of a directory. */
  readonly isOfDirectory: boolean;
  /** It has neither events nor a connection. */
  readonly isOnlyChecked: boolean;
  /** It waits for the rest of an event. Reopening then could starve a long value. */
  isMidway = false;
  /** The client has ended it, to open another one at once. */
  isStopped = false;

  private first: Event | undefined;
  private readonly events: AsyncGenerator<Event, void, undefined>;

  constructor(
    readonly exchange: Exchange,
    answer: Response,
    readonly node: number, // its index
    private readonly isOutdated: () => boolean, // its cluster may be superseded
  ) {
    this.beat = Number(answer.headers.get(beatHeader)) || longestBeat;
    this.position = answer.headers.get("Doozer-Position") ?? "";
    this.isOfDirectory = answer.headers.has("Doozer-Directory");
    this.isOnlyChecked = answer.status === 204 && this.position !== "";
    this.events = eventsIn(exchange.parts(answer), this);
  }

  /** Waits for the first event. Later ones may come after so many milliseconds. */
  async begin(silence: number): Promise<void> {
    const first = await this.events.next();
    if (first.done || (first.value.get("event") === "end" && !finalErrorIn(first.value))) throw new NoAnswer("the stream has ended at once");
    this.first = first.value;
    this.exchange.keep(silence);
  }

  /** Closes a stream that works. */
  stop(): void {
    this.isStopped = true;
    this.close();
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

async function* eventsIn(parts: AsyncGenerator<Uint8Array, void, undefined>, stream: Stream): AsyncGenerator<Event, void, undefined> {
  const decoder = new TextDecoder();
  let rest = "";
  let event: Event = new Map();
  for await (const part of parts) {
    const lines = (rest + decoder.decode(part, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line === "") {
        stream.isMidway = false;
        yield event;
        event = new Map();
      } else if (line.startsWith(": sick ")) {
        event.set("sick", line.replace(": sick ", ""));
      } else if (line === ": crowded") {
        event.set("crowded", "");
      } else if (!line.startsWith(":")) {
        const colon = line.indexOf(":");
        event.set(line.slice(0, colon), line.slice(colon + 1).replace(/^ /, ""));
      }
    }
    stream.isMidway = rest !== "" || event.size > 0;
  }
}
