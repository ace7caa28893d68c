// Decides what a change or a beat in a stream of events says about the stream's node. `Resumer` carries the decisions out. Nothing here
// does I/O or reads a clock, and client/testdata/streams.json tests the rules. The head of failover.ts defines the terms.
import { quickBeat, stuckTime } from "./timeouts.js";

/** An event of a stream, with the state of the stream just before it. Times are milliseconds. */
export interface Arrival {
  /** True if the event is a beat with the same position as the beat before it, so that the node has shown no new revision. */
  isRepeated: boolean;
  /** True if the event marks its node as sick. */
  isSick: boolean;
  /** True if the event is the first one of its stream. A repeated position is then that of the previous stream. */
  isFirst: boolean;
  /** The time between two beats of this stream. */
  beatInterval: number;
  /** The time for which the position in the stream's beats has stood still. It is 0 for a beat with a new position. */
  sinceProgress: number;
  /** The time since the client last compared the stream's position with the cluster's revision. */
  sinceComparison: number;
  /** The period over which the clients of a busy node spread their reconnects, or 0. */
  spread: number;
  /** True if the stream has delivered all changes that its node had when the stream began. */
  isLive: boolean;
  /** True if the watch's reader keeps a copy of the files, and the latest request has found no node that could serve it. */
  hasCopyInOutage: boolean;
}

/**
 * What the client does about an event:
 *
 * - "accept": the stream works, so any problem of the watch is over.
 * - "stall": the event proves nothing, but it is too early to suspect the node.
 * - "compare": ask the cluster for its revision, to see whether the node is behind.
 * - "check quorum": ask whether the cluster can serve a read, because a node without quorum also accepts watches.
 * - "keep problem": the watch keeps its problem until the stream has caught up.
 */
export type Reaction = "accept" | "stall" | "compare" | "check quorum" | "keep problem";

/**
 * Reports whether a node seems to have lost its quorum, so that its stream may leave without the usual waits. Such a node marks its beats
 * as sick. The rule holds only for a node with few clients, and only after its position has stood still for the spread.
 */
export function seemsCutOff({ isSick, beatInterval, sinceProgress, spread }: Arrival): boolean {
  return isSick && beatInterval < quickBeat && sinceProgress >= spread;
}

/** Returns what the client does about an event of a stream. */
export function reactionTo(arrival: Arrival): Reaction {
  const { isRepeated, isFirst, beatInterval, sinceProgress, sinceComparison, isLive, hasCopyInOutage } = arrival;
  if (isRepeated && seemsCutOff(arrival)) return "compare";

  // A stream that was reopened quickly begins at the old position, because the cluster has had no time for a new revision.
  const isTooSoon = isFirst && sinceProgress < Math.max(beatInterval, stuckTime);
  if (isRepeated && !isTooSoon) {
    // Frequent beats often repeat a position, so they cause at most one comparison in each `stuckTime`.
    return isLive && beatInterval < quickBeat && Math.min(sinceProgress, sinceComparison) < stuckTime ? "stall" : "compare";
  }

  if (!hasCopyInOutage || isLive) return "accept";
  return isFirst ? "check quorum" : "keep problem";
}
