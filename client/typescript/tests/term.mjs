// The TypeScript candidate of TestEndOfTerm, which describes its events: node term.mjs LOG DIRECTORY
import { appendFileSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const [log = "", directory] = process.argv.slice(2);
const pause = 20;
const db = await Client.fromFile(undefined, { timeout: 60_000 });

/** @type {(shape: string, event: string) => boolean} */
const has = (shape, event) => readFileSync(log, "utf8").includes(`${shape}: ${event}\n`);

/** @type {(shape: string, event: string) => void} */
const record = (shape, event) => {
  if (!has(shape, event)) appendFileSync(log, `${shape}: ${event}\n`);
};

/** @type {(shape: string, event: string) => Promise<void>} */
const awaitEvent = async (shape, event) => {
  while (!has(shape, event)) await sleep(pause, undefined, { ref: event !== "close" });
};

/**
 * Does one step of a worker, unless the term has ended.
 * @type {(shape: string, worker: string, signal: AbortSignal) => boolean}
 */
const step = (shape, worker, signal) => {
  const isLate = has(shape, "rival leads");
  if (signal.aborted) return false;
  if (isLate) record(shape, "overlap");
  record(shape, `${worker} works`);
  return true;
};

/** @type {(shape: string, signal: AbortSignal) => Promise<void>} */
const runSideLoop = async (shape, signal) => {
  while (step(shape, "side", signal)) await sleep(pause);
  record(shape, "side stopped");
};

/** @type {(shape: string, signal: AbortSignal) => Promise<void>} */
const work = async (shape, signal) => {
  if (shape === "two-loops") void runSideLoop(shape, signal);
  if (shape === "timer") {
    const timer = setInterval(() => {
      if (step(shape, "side", signal)) return;
      clearInterval(timer);
      record(shape, "side stopped");
    }, pause);
  }
  try {
    while (step(shape, "main", signal) && !has("all", "return")) {
      if (has("all", "error")) throw new Error("a bug");
      if (has("all", "denial")) await db.set("/forbidden", "");
      await sleep(pause);
    }
  } finally {
    record(shape, "main stopping");
    await awaitEvent(shape, "main may stop");
    record(shape, "main stopped");
  }
};

const stop = new AbortController();
process.once("SIGTERM", () => stop.abort());
void awaitEvent("all", "close").then(() => db.close()).then(() => record("all", "closed"));
await Promise.all(["one-loop", "two-loops", "timer"].map(async (shape) => {
  const leading = db.lead(`${directory}/${shape}`, ({ signal }) => work(shape, signal), { signal: stop.signal });
  record(shape, await leading.then(() => "lead stopped", () => "lead failed"));
}));
await awaitEvent("all", "exit");
