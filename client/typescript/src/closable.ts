/** The base of the objects that a program has to close. `await using` closes such an object at the end of its block. */
export abstract class Closable {
  abstract close(): void | Promise<void>;

  /** Calls `close`, and waits for it. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** Calls `close`, and does not wait for the cluster. Without this method, a plain `using` would throw, and leave the object open. */
  [Symbol.dispose](): void {
    void this.close();
  }
}
