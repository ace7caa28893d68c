// A survey probes the nodes, and finds the nearest working one, or a random one that is at most a margin farther. client/testdata/near.json
// tests the rule for all languages.
import { awaitIO, within } from "./time.js";

/** A measurement of the distance to a node. */
export interface Probe {
  state: "open" | "answered" | "failed";
  /** The milliseconds that the probe took, or has taken so far while it is open. */
  took: number;
}

/** What a survey does next. If no field is set, the survey ends without a winner. */
export interface Step {
  /** The survey ends, and the node with this index wins. */
  winner?: number;
  /** The survey begins probes of this many further nodes now. */
  begin?: number;
  /** The survey waits until a probe ends, but at most this many milliseconds. */
  pause?: number;
}

/** Asks whether a node is ready. The function never throws, and gives up when the signal aborts. */
export type IsReady = (node: number, signal: AbortSignal) => Promise<boolean>;

/**
 * Returns the next step of a survey of `count` nodes, which are in the order of the client's preference. `probes` has the probes that have
 * begun, in the same order.
 *
 * The winner is the first node that answers at most `margin` later than the quickest one. So a random order spreads the clients over
 * equally near nodes. The first node is probed alone for the time of `margin`: if it answers by then, no other node can beat it.
 */
export function nextStep(probes: Probe[], count: number, margin: number): Step {
  const answers = probes.filter(({ state }) => state === "answered").map(({ took }) => took);
  if (answers.length > 0) {
    const limit = Math.min(...answers) + margin;
    for (const [index, { state, took }] of probes.entries()) {
      if (state === "answered" && took <= limit) return { winner: index };
      if (state === "open" && took < limit) return { pause: limit - took };
    }
  }

  const left = count - probes.length;
  if (probes.every(({ state }) => state !== "open")) return left > 0 ? { begin: 1 } : {};
  if (left === 0) return { pause: Infinity };
  const took = probes.at(-1)?.took ?? 0;
  return took < margin ? { pause: margin - took } : { begin: left };
}

/** Returns a near node that is ready, with the milliseconds of its answer, or undefined if there is none in time. */
export async function survey(isReady: IsReady, nodes: number[], margin: number, timeout: number): Promise<{ node: number; took: number } | undefined> {
  const end = performance.now() + timeout;
  const over = new AbortController();
  const begun: number[] = [];
  const ended = new Map<number, Probe>();
  let wake = (): void => undefined;
  let polledAt = -Infinity; // The event loop has delivered all answers that arrived before this time.
  try {
    for (;;) {
      const now = performance.now();
      const probes = begun.map((at, index): Probe => ended.get(index) ?? { state: "open", took: Math.max(0, polledAt - at) });
      const { winner, begin = 0, pause = 0 } = nextStep(probes, nodes.length, margin);
      if (winner !== undefined) return { node: nodes[winner] ?? 0, took: probes[winner]?.took ?? Infinity };
      if (begin + pause === 0 || now >= end) return undefined;
      if (pause > 0) {
        await within(new Promise<void>((resolve) => (wake = resolve)), Math.min(pause, end - now));
        polledAt = performance.now();
        // Timers run before I/O. Without this wait, a busy program would take its own delay for a near node's distance.
        if (ended.size < begun.length) await awaitIO();
      }
      for (const node of nodes.slice(begun.length, begun.length + begin)) {
        const answer = isReady(node, over.signal);
        // The clock starts after the call, because a program's first `fetch` loads its code synchronously, which is no distance.
        const at = performance.now();
        const index = begun.push(at) - 1;
        void answer.then((ready) => {
          ended.set(index, { state: ready ? "answered" : "failed", took: performance.now() - at });
          wake();
        });
      }
    }
  } finally {
    over.abort();
  }
}
