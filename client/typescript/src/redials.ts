// When a client opens another connection to its only address, which may be a load balancer, or a name of several nodes.
// testdata/redials.json tests the rule for Python and TypeScript. Nothing here does I/O, or reads a clock. Times are milliseconds.
import { redialRefill, slowestRedial } from "./timeouts.js";

const burst = 8; // futile redials in a row. If one node of three has failed, all of them reach it once in 6,561 times
const crowdCost = 4; // a redial counts so many times while the cluster has many clients

/** Returns the time until a call redials again. It was late after `limit`. */
export const pauseAfterRedials = (count: number, limit: number): number => Math.max(limit, Math.min(limit * 1.5 ** (count - 1), slowestRedial));

/** A token bucket for all calls of a client, so an outage starts no storm of handshakes. */
export class Redials {
  /** The latest name in an answer. Nodes of older releases send none. */
  node = "";
  /** When a redial has last overtaken a late attempt. */
  helpedAt = -Infinity;

  private isBalanced = false; // different nodes have answered
  private tokens = burst;
  private countedAt = -Infinity;

  /** Notes which node has answered, if it says so. */
  noteNode(name: string | null): void {
    if (!name) return;
    this.isBalanced ||= this.node !== "" && this.node !== name;
    this.node = name;
  }

  /** Returns whether the client may redial, and counts that. */
  take(now: number, inCrowd: boolean): boolean {
    const [quick, slow] = redialRefill;
    const tokens = Math.min(burst, this.tokens + (now - this.countedAt) / (this.isBalanced ? quick : slow));
    const cost = inCrowd ? crowdCost : 1;
    if (tokens >= cost) [this.tokens, this.countedAt] = [tokens - cost, now];
    return tokens >= cost;
  }

  /** Returns the token of a redial that has helped. At a single node that was chance. */
  noteHelp(now: number): void {
    if (this.isBalanced || !this.node) this.helpedAt = now;
    if (this.isBalanced) this.tokens++;
  }
}
