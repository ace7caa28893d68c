// Limits how many tasks of one session contend for a semaphore in the cluster. The other tasks wait in the program, which costs no session.
import { sleep } from "./time.js";

/** The tasks that want one semaphore. */
interface Queue {
  /** How many tasks have a slot. */
  taken: number;
  /** A controller for each task that waits for a slot, in their order. Its abort passes a slot to the task. */
  waiting: Set<AbortController>;
}

/** A counting semaphore for each path. It serves tasks in the order of their calls. */
export class Slots {
  private readonly queues = new Map<string, Queue>();

  /**
   * Waits until fewer than `limit` tasks have a slot of the path, and returns the function that frees the new slot. Returns undefined after
   * `timeout` milliseconds, or when `stop` aborts.
   */
  async take(path: string, limit: number, timeout: number, stop: AbortSignal): Promise<(() => void) | undefined> {
    const queue = this.queues.get(path) ?? { taken: 0, waiting: new Set() };
    this.queues.set(path, queue);
    if (queue.taken < limit) {
      queue.taken++;
    } else {
      const granted = new AbortController();
      queue.waiting.add(granted);
      await sleep(timeout, granted.signal, stop);
      if (queue.waiting.delete(granted)) return undefined;
    }
    return () => {
      const [next] = queue.waiting;
      if (next && queue.waiting.delete(next)) next.abort();
      else if (--queue.taken === 0) this.queues.delete(path);
    };
  }
}
