// Runs a job once per second, however many copies of this program run.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, NotFound, put } from "doozer-client";

const period = 1000; // milliseconds

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function lead(session) {
  const leader = await session.campaign("/tick/leader", "", { signal });
  let last = 0;
  try {
    last = Number((await db.get("/tick/last", { signal })).text);
  } catch (why) {
    if (!(why instanceof NotFound)) throw why;
  }
  for (; leader.held && !signal.aborted; await sleep(100)) {
    const tick = Math.floor(Date.now() / period);
    if (tick > last) {
      await db.commit(leader.check, put("/tick/last", String(tick)), { signal });
      last = tick;
      console.log(`tick ${tick}`); // the job
    }
  }
}

while (!signal.aborted) {
  let session;
  try {
    session = await db.session({ signal });
    await lead(session);
  } catch (why) {
    if (signal.aborted) break;
    if (!(why instanceof DoozerError)) throw why;
    console.error("trying again:", why.message);
    await sleep(1000);
  } finally {
    await session?.close();
  }
}
await db.close();
