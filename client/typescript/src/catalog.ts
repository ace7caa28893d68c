// The instances of a service. A change updates only its own instance, and each list is built when the program first reads it.
import type { File } from "./files.js";
import { type Endpoint, fieldsOf } from "./instance_fields.js";

/** One registered server of a service. */
export interface Instance extends Endpoint {
  /** The name of the instance's file in the service's directory. */
  readonly name: string;
  /**
   * True if the instance should get no requests now. Either another instance has a lower priority, or this one has the weight 0 while
   * another with the same priority has more.
   */
  readonly standby: boolean;
  /** True while the instance's health check warns. It gets requests as usual. */
  readonly warning: boolean;
  /** The raw value that the instance has registered. */
  readonly value: Uint8Array;
  /** The revision of the instance's file. */
  readonly rev: number;
}

/** The node's numbers that choose among instances. See `UsableFields`. */
interface Ranking {
  rank: number;
  share: number;
}

/** Follows the files in the directory of a service. An instance stays the same object while its file and its role are unchanged. */
export class Catalog {
  private readonly sorted: Instance[] = []; // the usable instances, in the order of their names
  private readonly rankings: Ranking[] = []; // in the order of `sorted`
  private readonly counts = new Map<number, number>(); // by rank: how many instances have it
  private activeRank = Infinity; // the lowest rank when the standbys in `sorted` were last marked
  /** The lists that the program has read since the latest change. `ends` has the running sums of the active instances' shares. */
  private lists: { instances?: readonly Instance[]; active?: readonly Instance[]; ends?: Float64Array } = {};

  constructor(private readonly dir: string) {}

  /** Notes that the file at `path` has changed from `old` to `now`. A missing file is undefined. */
  noteChange(path: string, old: File | undefined, now: File | undefined): void {
    const name = path.slice(this.dir.length + 1);
    const at = this.search(name);
    if (this.sorted[at]?.name === name) this.removeAt(at);
    if (!now) return;

    const fields = fieldsOf(now);
    if ("unusable" in fields) {
      if (old?.text !== now.text) console.warn(`doozer: the instances of ${this.dir} leave ${path} out: ${fields.unusable}`);
      return;
    }
    const { address, host, port, priority, weight, tags = [], meta = {}, warning = false, rank, share } = fields;
    const standby = rank > this.activeRank;
    const { value, rev } = now;
    this.sorted.splice(at, 0, Object.freeze({ name, address, host, port, priority, weight, tags: Object.freeze(tags), meta: Object.freeze(meta), standby, warning, value, rev }));
    this.rankings.splice(at, 0, { rank, share });
    this.countRank(rank, 1);
  }

  /** All usable instances. The array stays the same object while the instances stay the same. */
  get instances(): readonly Instance[] {
    this.lists.instances ??= Object.freeze(this.markStandbys().slice());
    return this.lists.instances;
  }

  /** The instances without the standbys. */
  get active(): readonly Instance[] {
    this.lists.active ??= Object.freeze(this.markStandbys().filter(({ standby }) => !standby));
    return this.lists.active;
  }

  /**
   * Returns the active instance that has a drawn ticket, or undefined if all are in `except`. `chance` is at least 0, and less than 1. The
   * instance at the index i has the tickets from `ends[i - 1]` to `ends[i] - 1`, which are as many as its share.
   */
  pick(chance: number, except: Instance[]): Instance | undefined {
    this.lists.ends ??= this.sumShares();
    const { ends } = this.lists;
    const startOf = (at: number): number => ends[at - 1] ?? 0;
    const sizeOf = (at: number): number => startOf(at + 1) - startOf(at);
    const indexes = except.flatMap(({ name }) => {
      const at = this.search(name);
      return this.sorted[at]?.name === name ? at : [];
    });
    const skipped = [...new Set(indexes)].sort((a, b) => a - b);
    let ticket = Math.floor(chance * skipped.reduce((left, at) => left - sizeOf(at), startOf(ends.length)));
    for (const at of skipped) if (ticket >= startOf(at)) ticket += sizeOf(at);
    return this.sorted[bisect(ends.length, (at) => startOf(at + 1) > ticket)];
  }

  /** Returns the index that an instance with this name has, or would get. */
  private search(name: string): number {
    return bisect(this.sorted.length, (at) => (this.sorted[at] as Instance).name >= name);
  }

  private removeAt(at: number): void {
    this.sorted.splice(at, 1);
    for (const { rank } of this.rankings.splice(at, 1)) this.countRank(rank, -1);
  }

  /** Counts an instance that has come or gone, which outdates the lists. */
  private countRank(rank: number, added: number): void {
    const count = (this.counts.get(rank) ?? 0) + added;
    if (count > 0) this.counts.set(rank, count);
    else this.counts.delete(rank);
    this.lists = {};
  }

  /** Returns the instances, after it has updated their field `standby` if the lowest rank has changed. */
  private markStandbys(): Instance[] {
    let lowest = Infinity;
    for (const rank of this.counts.keys()) lowest = Math.min(lowest, rank);
    if (lowest === this.activeRank) return this.sorted;

    this.activeRank = lowest;
    for (const [at, instance] of this.sorted.entries()) {
      const standby = (this.rankings[at] as Ranking).rank > lowest;
      if (standby !== instance.standby) this.sorted[at] = Object.freeze({ ...instance, standby });
    }
    return this.sorted;
  }

  private sumShares(): Float64Array {
    const ends = new Float64Array(this.markStandbys().length);
    let end = 0;
    this.rankings.forEach(({ rank, share }, at) => {
      if (rank === this.activeRank) end += share;
      ends[at] = end;
    });
    return ends;
  }
}

/** Returns the least index below `length` for which `holds` returns true, or else `length`. `holds` is also true for all greater indexes. */
function bisect(length: number, holds: (at: number) => boolean): number {
  let low = 0;
  for (let high = length; low < high; ) {
    const middle = (low + high) >> 1;
    if (holds(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
