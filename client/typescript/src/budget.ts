// One limit for the memory of all unread changes of a client.

const maxUnread = 16 << 20; // bytes; beyond them the largest queues are dropped, and their watches get the changes again when they are read

/** The unread changes of a watch. */
export interface Queue {
  /** In bytes. */
  readonly size: number;
  /** Forgets all changes, and takes no further ones. */
  discard(): void;
}

/** Counts the queues of a client, also those that no stream fills any longer. */
export class Budget {
  private readonly queues = new Set<Queue>(); // those with changes
  private used = 0; // bytes

  /** Notes that a queue has grown by so many bytes, or has shrunk. */
  note(queue: Queue, bytes: number): void {
    this.used += bytes;
    if (queue.size > 0) this.queues.add(queue);
    else this.queues.delete(queue);
    if (bytes > 0 && this.used > maxUnread) this.discardLargest();
  }

  /** Frees a quarter of the budget, so that sorting is rare. */
  private discardLargest(): void {
    for (const queue of [...this.queues].sort((a, b) => b.size - a.size)) {
      if (this.used > (maxUnread * 3) / 4) queue.discard();
    }
  }
}
