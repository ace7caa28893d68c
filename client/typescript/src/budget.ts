// One limit for the memory of all unread changes of a client.

/**
 * The most bytes of unread changes in a client. Beyond that, the largest queues are discarded. Their watches fetch the changes from a node
 * again when the program reads on.
 */
const maxUnread = 16 << 20;

/** The unread changes of a watch. */
export interface Queue {
  /** The size of the unread changes, in bytes. */
  readonly size: number;
  /** Drops all unread changes, and accepts no further ones. */
  discard(): void;
}

/**
 * Limits the total size of the queues of a client's watches. A queue counts as long as it has changes, also after it has left its stream.
 */
export class Budget {
  private readonly queues = new Set<Queue>(); // the queues that have unread changes
  private used = 0; // the total size of all queues, in bytes

  /** Notes that a queue has grown by `bytes`, or has shrunk if that is negative. */
  note(queue: Queue, bytes: number): void {
    this.used += bytes;
    if (queue.size > 0) this.queues.add(queue);
    else this.queues.delete(queue);
    if (bytes > 0 && this.used > maxUnread) this.discardLargest();
  }

  /** Discards the largest queues until a quarter of the budget is free. Freeing this much at once keeps the sorting rare. */
  private discardLargest(): void {
    for (const queue of [...this.queues].sort((a, b) => b.size - a.size)) {
      if (this.used > (maxUnread * 3) / 4) queue.discard();
    }
  }
}
