const firstLimit = 1000; // milliseconds; the limit of the first pause
/** The greatest limit of a pause, in milliseconds. It is short, so that a program is up to date soon after the nodes are back. */
const lastLimit = 4000;
const calm = 10_000; // After this many milliseconds without a pause, the limit returns to `firstLimit`.

/**
 * The pauses of a program before it connects or reads again. When a node dies, or the rights of a user change, thousands of programs notice
 * that at the same moment. So each pause is random, from 0 up to a limit. The limit doubles while the failures continue.
 */
export class Backoff {
  private limit = 0;
  private ended = -Infinity; // when the latest pause ended, by performance.now()

  /** Returns the next pause in milliseconds. */
  next(): number {
    const now = performance.now();
    this.limit = now - this.ended >= calm ? firstLimit : Math.min(2 * this.limit, lastLimit);
    const pause = Math.random() * this.limit;
    this.ended = now + pause;
    return pause;
  }
}

/**
 * Returns the milliseconds to pause after a request has failed at all nodes. `rounds` is the number of earlier rounds in which it has also
 * failed at all nodes.
 */
export function pauseAfterRound(rounds: number, inBackground: boolean): number {
  const [first, last] = inBackground ? [250, 2000] : [20, 1000];
  return Math.min(last, first * 2 ** Math.min(rounds, 10)) * (0.5 + Math.random() / 2);
}

/**
 * Returns nodes in a random order. A client moves on to the next node when one fails. With the same order in all programs, a single
 * node would get all clients of a dead one.
 */
export function inRandomOrder<T>(nodes: T[]): T[] {
  const ranked = nodes.map((node) => ({ node, rank: Math.random() }));
  return ranked.sort((a, b) => a.rank - b.rank).map(({ node }) => node);
}
