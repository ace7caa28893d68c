// Runs a job once per second, however many copies of this program run.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, NotFound, put } from "doozer-client";

const period = 1000; // milliseconds

const stop = new AbortController();
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function lead(session) {
  const leader = await session.campaign("/tick/leader", "", { signal: stop.signal });
  let last = 0;
  try {
    last = Number((await db.get("/tick/last")).text);
  } catch (why) {
    if (!(why instanceof NotFound)) throw why;
  }
  for (; leader.held && !stop.signal.aborted; await sleep(100)) {
    const tick = Math.floor(Date.now() / period);
    if (tick > last) {
      await db.commit(leader.check, put("/tick/last", String(tick)));
      last = tick;
      console.log(`tick ${tick}`); // the job
    }
  }
}

while (!stop.signal.aborted) {
  let session;
  try {
    session = await db.session();
    await lead(session);
  } catch (why) {
    if (stop.signal.aborted) break;
    if (!(why instanceof DoozerError)) throw why;
    console.error("trying again:", why.message);
    await sleep(1000);
  } finally {
    await session?.close();
  }
}
await db.close();
