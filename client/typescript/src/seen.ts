const maxRevisions = 1024; // the most revisions to remember; beyond that, the oldest one is forgotten

/**
 * Remembers, for the revision of each recent read or event, the newest change of a file that the program saw in it. A watch that continues
 * from such a revision sends that change's revision to the node. If a recovery has dropped the change, as after a start from an old disk,
 * the node ends the watch with `TooLate`.
 */
export class SeenChanges {
  private readonly latest = new Map<number, number>();

  /** Notes that the program has seen `file` in an answer or event at the store's revision `rev`. */
  note(rev: number, file: { path: string; rev: number }): void {
    if (file.path.startsWith("/ctl/")) return; // Any recovery may drop changes under /ctl, so they must not end a watch.
    this.latest.set(rev, Math.max(file.rev, this.latest.get(rev) ?? 0));
    if (this.latest.size > maxRevisions) this.latest.delete(this.latest.keys().next().value as number);
  }

  /** Returns the revision of the newest change that the program saw at the revision `start - 1`, or 0. A watch begins at `start`. */
  before(start = 0): number {
    return this.latest.get(Number(start) - 1) ?? 0;
  }
}
