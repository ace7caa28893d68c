// Runs a job once per second, however many copies of this program run.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, NotFound, put } from "doozer-client";

const period = 1; // seconds
const maxSkew = 60; // seconds by which the clocks of the copies may differ

const stop = new AbortController();
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** Returns the Unix time of the latest run, or 0. */
async function readRecord() {
  try {
    return Number(BigInt((await db.get("/tick/last")).text)); // BigInt throws if the text is no number
  } catch (why) {
    if (why instanceof NotFound) return 0;
    throw why;
  }
}

/** Runs the job in each period, until the leadership ends. @param {import("doozer-client").Leadership} leadership */
async function runTicks(leadership) {
  try {
    for (let last = await readRecord(); leadership.held; await sleep(100)) {
      const now = Math.floor(Date.now() / 1000);
      const isDue = Math.floor(now / period) > Math.floor(last / period);
      if (!isDue && last <= now + maxSkew) continue;
      await db.commit(leadership.check, put("/tick/last", String(now)));
      if (isDue) {
        console.log(`tick ${now - (now % period)}`); // the job
      } else {
        console.error(`/tick/last was ${last - now} s in the future: check the clocks`);
      }
      last = now;
    }
  } catch (why) {
    if (!(why instanceof DoozerError)) throw why;
    console.error("trying again:", why.message); // lead joins the election again
  }
}

await db.lead("/tick/leader", runTicks, { signal: stop.signal });
await db.close();
