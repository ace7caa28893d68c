// When a late call or renewal asks another node. It does no I/O, and reads no clock. Times are milliseconds.
import { firstLate, leastLate, overdue, searchCalm, searchPause, slowUpload } from "./timeouts.js";

/** Reads need no other node while a lease lasts, so each kind has its own latency. */
export type Kind = "read" | "write";

/** Returns how much later a request with so many bytes is late. Hedges share the uplink, and the progress of an upload is invisible. */
export const uploadTime = (bytes: number, timeout: number): number => Math.min(bytes / slowUpload, 0.7 * timeout);

/** The recent latency of a client, and its searches for a quicker node. Each search can cost handshakes, so one runs at a time. */
export class Lateness {
  private readonly latency: { read?: number; write?: number } = {};
  private isSearching = false;
  private pause = 0; // after the latest search
  private pausedUntil = -Infinity;

  /** Whether any request has had an answer. */
  get hasSample(): boolean {
    return (this.latency.read ?? this.latency.write) !== undefined;
  }

  /** Returns the silence after which a small request is late, among few clients. */
  limitFor(kind: Kind): number {
    const latency = this.latency[kind] ?? this.latency.read ?? this.latency.write;
    return latency === undefined ? firstLate : Math.max(leastLate, 4 * latency);
  }

  /** Notes the time of an answer. A single stall counts little. */
  noteLatency(kind: Kind, took: number): void {
    const before = this.latency[kind];
    this.latency[kind] = before === undefined ? took : before + (Math.min(took, 2 * this.limitFor(kind)) - before) / 8;
  }

  /** Returns how long a late request with this silence has to wait before it may search. At most 0: not at all. */
  waitForSearch(silence: number, now: number): number {
    return this.isSearching ? Infinity : Math.min(this.pausedUntil - now, overdue - silence);
  }

  /** Keeps other requests from searching until `endSearch`. */
  beginSearch(now: number): void {
    const [least, most] = searchPause;
    this.pause = now - this.pausedUntil >= searchCalm ? least : Math.min(2 * this.pause, most);
    this.isSearching = true;
  }

  /** Begins the pause, also after a move: under overload, any node can win by chance. */
  endSearch(now: number): void {
    [this.isSearching, this.pausedUntil] = [false, now + this.pause];
  }
}
