const maxRevisions = 1024; // the most revisions to remember; beyond that, the oldest one is forgotten

/** A file or a change that the program has seen. */
interface Seen {
  path: string;
  rev: number;
}

/** Reports whether the loss of a change should end a watch. Any recovery may drop changes under /ctl, so those do not count. */
const counts = (file: Seen): boolean => !file.path.startsWith("/ctl/");

/**
 * Remembers, for the revision of each recent read or event, the newest change of a file that the program saw in it. A watch that continues
 * from such a revision sends that change's revision to the node. If a recovery has dropped the change, as after a start from an old disk,
 * the node ends the watch with `TooLate`.
 */
export class SeenChanges {
  private readonly latest = new Map<number, number>();

  /** Notes that the program has seen `file` in an answer or event at the store's revision `rev`. */
  note(rev: number, file: Seen): void {
    if (!counts(file)) return;
    this.latest.set(rev, Math.max(file.rev, this.latest.get(rev) ?? 0));
    if (this.latest.size > maxRevisions) this.latest.delete(this.latest.keys().next().value as number);
  }

  /** Is `note` for all files of an answer. */
  noteAll(rev: number, files: Seen[]): void {
    let newest: Seen | undefined;
    for (const file of files) if ((!newest || file.rev > newest.rev) && counts(file)) newest = file;
    if (newest) this.note(rev, newest);
  }

  /** Returns the revision of the newest change that the program saw at the revision `start - 1`, or 0. A watch begins at `start`. */
  before(start = 0): number {
    return this.latest.get(Number(start) - 1) ?? 0;
  }
}
