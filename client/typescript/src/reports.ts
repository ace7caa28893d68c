// The reports in which a mirror tells its node what the program runs. doc/dev/libraries.md has the rules, which Python's _reports.py shares.
//
// A stream of events leads only to the client, so reports are requests of their own. A timer exists only while some are due, and both the
// timer and the request end with their stream.
import type { Rejected } from "./errors.js";
import type { Event, Stream } from "./exchange.js";
import type { Nodes } from "./nodes.js";
import type { Selection } from "./selection.js";
import { callAfter, sleep } from "./time.js";
import { behindDelay, endDelay, redialPause, reportDelay, reportPause, reportTimeout, unaskedPause } from "./timeouts.js";

const maxRejection = 1000; // bytes of a check's message in a report
const maxBatch = 1 << 17; // A request takes no further report after this many characters.
/** Reports are given up after so many refusals in a row. Behind a proxy, the next attempt may reach a newer node, or the route is forbidden. */
const maxRefusals = 16;
const passingStatuses = [0, 408, 429, 502, 503, 504]; // these are no refusals; 0 stands for no answer

/** The part of the reports that the mirrors of a client share. */
export class Reporting {
  /** Numbers the reports, so a mirror that inherits the id of a closed one continues its count. */
  count = 0;

  private id: string | undefined; // the client's random id
  private readonly places = new Set<string>(); // has the place and the glob of each open mirror

  /** Returns the reporter of a new mirror. Its place is the lowest number that no open mirror of the glob has. */
  open(glob: string): Reporter {
    let place = 1;
    while (this.places.has(`${place} ${glob}`)) place++;
    const key = `${place} ${glob}`;
    this.places.add(key);
    return new Reporter(this, place, () => this.places.delete(key));
  }

  /** Returns the header that describes the watches of a request, and lets its stream take reports. `entries` are results of `entryFor`. */
  headersFor(entries: string[]): Record<string, string> {
    this.id ??= newID();
    return { "Doozer-Mirrors": `${this.id} ${entries.join(",")}`.trimEnd() };
  }
}

/** Returns a watch's entry in the header Doozer-Mirrors. It is empty for a plain watch. Nodes do not list the library's own watches. */
export const entryFor = (reporter: Reporter | undefined, { isOneFile }: Selection): string => (isOneFile ? "-" : String(reporter?.place ?? ""));

/**
 * Returns an id for a client. It need not be secret, and loading `crypto` would slow down each start. The time in microseconds separates
 * processes whose random numbers have the same seed.
 */
function newID(): string {
  const parts = [1000 * (performance.timeOrigin + performance.now()), 2 ** 52 * Math.random(), 2 ** 52 * Math.random()];
  return parts.map((part) => Math.floor(part).toString(36)).join("");
}

/** Lets the mirrors of a new stream report to its node, if that takes reports. `reporters` has an item for each watch. */
export function attachReporters(nodes: Nodes, stream: Stream, reporters: (Reporter | undefined)[]): Outbox | undefined {
  if (!stream.token) return undefined;
  const outbox = new Outbox(nodes, stream.token, stream.node);
  stream.onClose = () => outbox.close();
  for (const [index, reporter] of reporters.entries()) reporter?.addRoute(outbox, index);
  return outbox;
}

/** A node's statement that it has sent all changes up to `rev`. The latest of them has the revision `lastChange`. */
interface Ask {
  rev: number;
  lastChange: number;
}

/**
 * Knows what one mirror runs, and decides when the mirror reports.
 *
 * An ask does not wait in line with the changes. It names the last change before it, and is answered when the mirror has checked that one.
 */
export class Reporter {
  readonly #reporting: Reporting;
  readonly #routes = new Map<Outbox, number>(); // the streams that carry the mirror's watch, with the index of the watch in each
  #freePlace: (() => void) | undefined;
  private asks: Ask[] = []; // the oldest and the newest ask that the mirror has not reached
  private checked = 0; // the mirror has applied or rejected all changes up to this revision; 0 while it reads all files
  private rev = 0; // the revision of the files that the program has; 0 if that is none of this cluster
  private rejection = "";
  private hasSentRejection = false; // true if the latest report had a rejection
  private since = 0; // when the mirror began to run `rev`, or to reject
  private unaskedAt = -Infinity; // when the latest unasked rejection was or is due

  /** With the client's id and the glob, `place` identifies the mirror. */
  constructor(
    reporting: Reporting,
    readonly place: number,
    freePlace: () => void,
  ) {
    this.#reporting = reporting;
    this.#freePlace = freePlace;
  }

  /** Confirms nothing until the next state, since the files may be from another cluster, with lower revisions. */
  noteReread(): void {
    [this.checked, this.asks] = [0, []];
  }

  /** Records that the files of the revision `checked` have been through the check, and that the program can read those of `rev`. */
  noteState(checked: number, rev: number, rejected: Rejected | undefined): void {
    const rejection = rejected ? messageOf(rejected) : "";
    const now = performance.now();
    if (!(rejection && this.rejection)) [this.rev, this.since] = [rev, now];
    if (this.rev > checked) this.rev = 0; // The files are from a cluster that this one has replaced.
    this.checked = Math.max(this.checked, checked);
    this.rejection = rejection;
    if ((this.asks.length > 0 && this.takeAsks()) || (this.hasSentRejection && !rejection)) {
      this.post(now);
    } else if (rejection) {
      if (this.unaskedAt <= now) this.unaskedAt = Math.max(now, this.unaskedAt + unaskedPause);
      this.post(this.unaskedAt);
    }
  }

  /** Answers an ask. `lastChange` is the revision of the watch's latest change before it, or of the files with which the watch began. */
  noteAsk(event: Event, lastChange: number): void {
    const { rev } = JSON.parse(event.get("data") ?? "") as { rev: number };
    this.asks.splice(1, 1, { rev, lastChange });
    this.post(performance.now() + (this.takeAsks() ? 0 : behindDelay));
  }

  /** Notes a new stream with the mirror's watch. A node keeps reports with the watch, so a rejection is sent again. */
  addRoute(outbox: Outbox, index: number): void {
    for (const other of this.#routes.keys()) if (other.isClosed) this.#routes.delete(other);
    this.#routes.set(outbox, index);
    if (this.rejection) outbox.add(index, this, performance.now());
  }

  /** Returns the JSON of the mirror's present state, or "" if it has none. */
  formatReport(watch: number): string {
    const { checked, rev, rejection, since } = this;
    if (!checked) return "";
    this.hasSentRejection = rejection !== "";
    const number = ++this.#reporting.count;
    return JSON.stringify({ watch, number, checked, rev, since_ms: Math.round(performance.now() - since), rejection: rejection || undefined });
  }

  /** Frees the place for another mirror. Further calls do nothing. */
  close(): void {
    this.#freePlace?.();
    this.#freePlace = undefined;
  }

  /** Removes the asks that the mirror has reached, and returns whether there were any. */
  private takeAsks(): boolean {
    const reached = this.asks.filter(({ lastChange }) => this.checked > 0 && lastChange <= this.checked);
    this.asks = this.asks.filter((ask) => !reached.includes(ask));
    this.checked = Math.max(this.checked, ...reached.map(({ rev }) => rev));
    return reached.length > 0;
  }

  private post(due: number): void {
    for (const [outbox, index] of this.#routes) outbox.add(index, this, due);
  }
}

/** Sends the reports of one stream, in one request at a time. It has at most one entry for each watch. */
export class Outbox {
  private readonly waiting = new Map<number, { due: number; reporter: Reporter | undefined }>(); // by the index of the watch
  private readonly ended = new Set<number>(); // the indexes of the watches that have left the stream
  private readonly end = new AbortController();
  private runs = false;
  private wake = (): void => undefined; // ends the wait for the next report that is due
  private refusals = 0; // the requests that were refused since the last success

  constructor(
    private readonly nodes: Nodes,
    private readonly token: string,
    private readonly node: number,
  ) {}

  /** Whether the stream has ended. */
  get isClosed(): boolean {
    return this.end.signal.aborted;
  }

  /** Sends the state that a watch has at the time `due`, or at an earlier time that is already planned. */
  add(index: number, reporter: Reporter | undefined, due: number): void {
    if (this.isClosed || (this.waiting.get(index)?.due ?? Infinity) <= due) return;
    this.waiting.set(index, { due, reporter });
    if (this.runs) this.wake();
    else void this.run();
  }

  /** Tells the node that a watch has left the stream. */
  endWatch(index: number): void {
    this.ended.add(index);
    this.add(index, undefined, performance.now() + endDelay);
  }

  /** Gives up the reports, because their stream has ended. */
  close(): void {
    this.end.abort();
  }

  private async run(): Promise<void> {
    const { signal } = this.end;
    let limit: number = reportPause.first;
    for (this.runs = true; this.waiting.size > 0 && !signal.aborted; ) {
      const left = Math.min(...[...this.waiting.values()].map(({ due }) => due)) - performance.now();
      if (left > 0) {
        await new Promise<void>((resolve) => {
          this.wake = callAfter(left, [signal], resolve);
        });
      } else if (this.nodes.crowd.holdsWatches) {
        await sleep(redialPause, signal); // A handshake would compete with those of the renewals.
      } else {
        await sleep(reportDelay, signal);
        if (signal.aborted || (await this.sendBatch())) continue;
        await sleep(limit * (0.5 + Math.random() / 2), signal);
        limit = Math.min(2 * limit, reportPause.most);
      }
    }
    this.runs = false;
  }

  /** Removes the entries that are due. Returns them with their reports. */
  private takeBatch(): { index: number; reporter: Reporter | undefined; report: string }[] {
    const batch = [];
    const now = performance.now();
    let size = 0;
    for (const [index, { due, reporter }] of this.waiting) {
      if (due > now || size >= maxBatch) continue;
      this.waiting.delete(index);
      const report = reporter && !this.ended.has(index) ? reporter.formatReport(index) : JSON.stringify({ watch: index, ended: true });
      if (report) batch.push({ index, reporter, report });
      size += report.length;
    }
    return batch;
  }

  /** Sends the reports that are due. Returns false if they have to be sent again. */
  private async sendBatch(): Promise<boolean> {
    const batch = this.takeBatch();
    if (batch.length === 0) return true;
    const body = `{"stream":${JSON.stringify(this.token)},"reports":[${batch.map(({ report }) => report).join(",")}]}`;
    const afresh = this.refusals > 0; // behind a load balancer, another connection may reach another node
    const status = await this.nodes.postAside(this.node, { path: "/v1/reports", body, timeout: reportTimeout, signal: this.end.signal, afresh });
    if (status === 204) {
      this.refusals = 0;
      return true;
    }
    if (!passingStatuses.includes(status) && ++this.refusals >= maxRefusals) return true;
    for (const { index, reporter } of batch) this.add(index, reporter, 0);
    return false;
  }
}

/** Returns the message of a check. It has no revision, so that the equal rejections of a fleet add up to one row. */
function messageOf({ cause }: Rejected): string {
  const text = String(cause) || "the check has failed";
  return text.slice(0, new TextEncoder().encodeInto(text, new Uint8Array(maxRejection)).read).toWellFormed();
}
