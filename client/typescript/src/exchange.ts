import { offAbort, onAbort } from "./abort.js";
import { type Incoming, NoAnswer, type Part } from "./answer.js";
import type { Wait } from "./connection.js";
import { errorOf } from "./errors.js";
import { unanimous } from "./failover.js";
import type { Sending } from "./origin.js";
import { after } from "./time.js";
import { connectTime, longestBeat } from "./timeouts.js";
import { byFetch, type Transport } from "./transport.js";
import { decode } from "./values.js";

/** The milliseconds between two beats: those that a watch asks for, and those that it gets. */
export const beatHeader = "Doozer-Beat-Ms";

export { NoAnswer };

/** A request to one node with its answer. It ends when nothing comes for too long, when the time is over, or with a signal. */
export class Exchange implements Wait {
  /** Is called for each step of a handshake, and while the answer arrives. */
  onProgress: ((isConnecting: boolean) => void) | undefined;
  /** See `Wait`. */
  onEnd: (() => void) | undefined;
  /** Is called for each step of a handshake. */
  onDial: (() => void) | undefined;
  /** Whether it has not ended. */
  isOpen = true;

  private why: unknown;
  private stop: AbortController | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;
  #reader: { read(): Promise<Part> } | undefined; // It leads to the request with its secret, which "#" hides from loggers.
  private sentAt = 0;
  private handshakeTime = 0; // adds to the silence: on such a network, the node needs as long for its quorum
  private readonly pass = () => this.abort(this.outer?.reason);

  constructor(
    private readonly outer: AbortSignal | undefined,
    private silence: number, // in milliseconds
    private end: number, // by performance.now()
  ) {
    onAbort(outer, this.pass);
    if (outer?.aborted) this.pass();
  }

  /** See `Wait`. */
  get reason(): unknown {
    return this.why ?? new NoAnswer("the client has given up the request");
  }

  /** See `Wait`. */
  get signal(): AbortSignal {
    this.stop ??= new AbortController();
    if (!this.isOpen) this.stop.abort(this.why);
    return this.stop.signal;
  }

  /** Sends the request, and returns the answer when its headers are there. */
  fetch(origin: string, target: string, init: Sending, transport: Transport = byFetch): Promise<Incoming> {
    this.sentAt = performance.now();
    this.wait();
    return transport(origin, target, init, this);
  }

  /** See `Wait`. */
  noteStep(): void {
    this.handshakeTime = Math.min(performance.now() - this.sentAt, connectTime);
    this.wait();
    this.onDial?.();
    this.onProgress?.(true);
  }

  private wait(): void {
    clearTimeout(this.timer);
    const left = Math.min(this.silence + this.handshakeTime, this.end - performance.now());
    if (left === Infinity || !this.isOpen) return; // a timer would keep the program from ending
    this.timer = after(left, () => this.expire());
  }

  /** Ends the wait for the answer as a timeout. */
  expire(): void {
    this.abort(new NoAnswer("no complete answer in time"));
  }

  private abort(why: unknown): void {
    if (!this.isOpen) return;
    clearTimeout(this.timer);
    this.isOpen = false;
    this.why = why;
    this.stop?.abort(why);
    this.onEnd?.();
  }

  /** Returns the next part of the answer, or undefined at its end. */
  async readPart(answer: Incoming): Promise<Uint8Array | undefined> {
    this.#reader ??= answer.body?.getReader();
    if (this.#reader) {
      this.wait();
      this.onProgress?.(false);
      const { value } = await this.#reader.read();
      if (value) return value;
    }
    if (!answer.takeAll) this.stop = undefined; // nothing is left of a fetch, but our own transport may still dial
    return undefined;
  }

  /** Returns all parts of the answer. */
  async readAll(answer: Incoming): Promise<Uint8Array[]> {
    const parts: Uint8Array[] = [];
    for (let part = await this.readPart(answer); part; part = await this.readPart(answer)) parts.push(part);
    return parts;
  }

  /** Lets the answer last, as long as nothing is silent for so many milliseconds. */
  keep(silence: number): void {
    clearTimeout(this.timer);
    [this.silence, this.handshakeTime, this.end] = [silence, 0, Infinity];
  }

  /** Ends the answer, if it has not ended. */
  close(): void {
    offAbort(this.outer, this.pass);
    this.abort(undefined);
  }
}

/** An event with its fields. A comment can come with an id alone. */
export type Event = Map<string, string>;

/** Returns whether an event asks a mirror for a report. It is neither a change nor a beat, and has no position. */
export const isAsk = (event: Event): boolean => event.get("event") === "ask";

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
  /** The id after which a single watch begins. It is empty for a shared stream, or if a proxy has removed its header. */
  readonly position: string;
  /** Names the stream in the reports of its mirrors. It is empty if the node takes no reports. */
  readonly token: string;
  /** Is called by `close`. */
  onClose: (() => void) | undefined;
  /** It waits for the rest of an event. Reopening then could starve a long value. */
  isMidway = false;
  /** The client has ended it, to open another one at once. */
  isStopped = false;

  private readonly parser = new EventParser();
  readonly #answer: Incoming; // It leads to the request with its secret, which "#" hides from loggers.

  constructor(
    readonly exchange: Exchange,
    answer: Incoming,
    readonly node: number, // its index
    private readonly isOutdated: () => boolean, // its cluster may be superseded
  ) {
    this.#answer = answer;
    this.beat = Number(answer.headers.get(beatHeader)) || longestBeat;
    this.position = answer.headers.get("Doozer-Position") ?? "";
    this.token = answer.headers.get("Doozer-Stream") ?? "";
  }

  /** Waits for the first event. Later ones may come after so many milliseconds. */
  async begin(silence: number): Promise<void> {
    await this.receive();
    const first = this.peek();
    if (!first || (first.get("event") === "end" && !finalErrorIn(first))) throw new NoAnswer("the stream has ended at once");
    this.exchange.keep(silence);
  }

  /** Closes a stream that works. */
  stop(): void {
    this.isStopped = true;
    this.close();
  }

  /** Returns the next event if it has arrived, and keeps it. */
  peek(): Event | undefined {
    return this.parser.peek();
  }

  /** Is `next` without a wait. */
  take(): Event | undefined {
    return this.isOutdated() ? undefined : this.parser.take();
  }

  /** Returns the next event, or undefined if the stream has ended or broken. */
  next(): Promise<Event | undefined> {
    return this.receive().then(() => this.take(), () => undefined);
  }

  /** Reads until there is an event, or the stream ends. */
  private async receive(): Promise<void> {
    while (!this.peek()) {
      this.isMidway = this.parser.isMidway;
      const part = await this.exchange.readPart(this.#answer);
      if (!part) return;
      this.parser.push(part);
    }
    this.isMidway = false;
  }

  close(): void {
    this.exchange.close();
    this.onClose?.();
  }
}

/** Reads server-sent events, in parts of any size. */
class EventParser {
  private readonly decoder = new TextDecoder();
  private isDecoding = false; // the decoder may have a part of a character
  private rest = ""; // of an unfinished line
  private event: Event = new Map(); // its fields so far
  private readonly complete: Event[] = []; // the latest first

  /** Whether an event has begun, and is not complete. */
  get isMidway(): boolean {
    return this.rest !== "" || this.event.size > 0;
  }

  /** Returns the oldest complete event. */
  peek(): Event | undefined {
    return this.complete.at(-1);
  }

  /** Removes and returns that event. */
  take(): Event | undefined {
    return this.complete.pop();
  }

  /** Reads the next part. All earlier events are taken. */
  push(part: Uint8Array): void {
    const endsLine = part[part.length - 1] === 10;
    const text = endsLine && !this.isDecoding ? decode(part) : this.decoder.decode(part, { stream: true }); // that costs more
    this.isDecoding = !endsLine;
    const lines = text.split("\n");
    lines[0] = this.rest + lines[0]; // a long line has many parts, and each is searched once
    this.rest = lines.pop() ?? "";
    for (const line of lines) this.readLine(line);
    this.complete.reverse();
  }

  private readLine(line: string): void {
    const colon = line.indexOf(":");
    if (line === "") {
      this.complete.push(this.event);
      this.event = new Map();
    } else if (colon !== 0) {
      this.event.set(line.slice(0, colon), line.slice(colon + (line[colon + 1] === " " ? 2 : 1)));
    } else if (line.startsWith(": sick ")) {
      this.event.set("sick", line.replace(": sick ", ""));
    } else if (line === ": crowded") {
      this.event.set("crowded", "");
    }
  }
}
