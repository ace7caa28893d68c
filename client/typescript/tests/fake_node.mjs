// A node whose answers a test controls.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * Waits until a condition holds.
 * @param {string} what
 * @param {() => unknown} holds
 */
export async function until(what, holds) {
  for (const end = performance.now() + 60_000; !(await holds()); await sleep(5)) assert.ok(performance.now() < end, `never: ${what}`);
}

/** Serves walks, single watches and sessions. Like some proxies, it refuses shared streams. */
export class FakeNode {
  rev = 5;
  cluster = "A";
  /** The files as a walk has them. */
  files = [{ path: "/m/a", rev: 2, value: "1" }];
  /** The errors to send, by the beginning of a URL. */
  refusals = new Map();
  /** The URLs of all requests. */
  asked = [];
  /** The latest watch. */
  stream;

  /** Starts the node at a free port. */
  async start() {
    this.server = createServer({ keepAliveTimeout: 0 }, (request, response) => this.answer(request.url, response)).listen(0, "127.0.0.1");
    await once(this.server, "listening");
    this.url = `http://127.0.0.1:${this.server.address().port}`;
    return this;
  }

  answer(url, response) {
    if (url.startsWith("/v1/watches")) return void response.writeHead(406).end();
    this.asked.push(url);
    const send = ({ status = 200, ...told }) => response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(told));
    const [, refusal] = [...this.refusals].find(([start]) => url.startsWith(start)) ?? [];
    if (refusal) send(refusal);
    else if (url === "/livez") send({});
    else if (url.startsWith("/v1/walk")) send({ rev: this.rev, files: this.files });
    else if (url.startsWith("/v1/sessions")) send({ session: "s", lease_ms: 3000 });
    else if (url.startsWith("/v1/files/ctl/recovery/begun")) response.writeHead(200, { ETag: '"1"' }).end(`${this.cluster} LATEST 1`);
    else if (url.startsWith("/v1/files")) response.writeHead(200, { ETag: '"2"' }).end("the whole value");
    else {
      this.stream = response.writeHead(200, { "Content-Type": "text/event-stream" });
      this.beat();
    }
  }

  /** Returns how many requests have begun with a text. */
  count(start) {
    return this.asked.filter((url) => url.startsWith(start)).length;
  }

  /** Tells the watch that nothing has changed up to a new revision. */
  beat() {
    this.stream.write(`: up to here\nid: ${++this.rev}\n\n`);
  }

  /** Tells the watch of a change, and returns its revision. */
  set(path, value) {
    this.stream.write(`event: set\nid: ${++this.rev}\ndata: ${JSON.stringify({ path, rev: this.rev, value })}\n\n`);
    return this.rev;
  }

  close() {
    this.server.close();
    this.server.closeAllConnections();
  }
}
