// Requests data that keeps changing, no faster than it can be answered and read.
//
// The stream reports a change when it is applied, but a local read shows it only when it is durable. So a request is
// repeated while its answer is older than the changes that caused it.

export class Latest {
  #ask; // async (signal): sends a request and shows its answer; it can return that answer's revision, and throws only if signal was aborted
  #rest; // ms between an answer and the next request
  #asking = null; // aborts the request in progress
  #more = false; // whether something changed since that request
  #awaited = 0; // the revision of a change that no answer has had yet

  constructor(rest, ask) {
    this.#rest = rest;
    this.#ask = ask;
  }

  // Something changed. Requests it soon, once for all changes up to then. files are those changes, as the
  // stream has them.
  soon(files = []) {
    this.#awaited = files.reduce((latest, { rev = 0 }) => Math.max(latest, rev), 0) || this.#awaited;
    if (this.#asking) this.#more = true;
    else this.now();
  }

  // Something else is needed, so the request in progress is outdated.
  async now() {
    this.#asking?.abort();
    this.#more = false;
    const asking = new AbortController();
    this.#asking = asking;
    try {
      const rev = await this.#ask(asking.signal);
      asking.signal.throwIfAborted();
      if (rev < this.#awaited) this.#more = true;
      else if (!this.#more) this.#awaited = 0;
    } catch (err) {
      if (!asking.signal.aborted) throw err;
    }
    await new Promise((resolve) => setTimeout(resolve, this.#rest));
    if (this.#asking !== asking) return;
    this.#asking = null;
    if (this.#more) this.now();
  }

  stop() {
    this.#asking?.abort();
    this.#asking = null;
    this.#more = false;
    this.#awaited = 0;
  }
}
