const maxRevisions = 1024; // beyond that, the oldest one is forgotten

/**
 * Knows the latest change that a program has seen, for the revisions of its latest reads and events. A watch tells it to the node.
 * If a recovery has dropped that change, as after a start from an old disk, the watch is too late.
 */
export class SeenChanges {
  private readonly latest = new Map<number, number>();

  /** Notes that an answer with the revision `rev` had a file. */
  note(rev: number, file: { path: string; rev: number }): void {
    if (file.path.startsWith("/ctl/")) return; // any recovery can drop such changes
    this.latest.set(rev, Math.max(file.rev, this.latest.get(rev) ?? 0));
    if (this.latest.size > maxRevisions) this.latest.delete(this.latest.keys().next().value as number);
  }

  /** Returns the latest change that was seen just before the start of a watch, or 0. */
  before(start = 0): number {
    return this.latest.get(Number(start) - 1) ?? 0;
  }
}
