// Holds the lowest id from 0 to 1023 that no other running copy of this program has.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, Locked } from "doozer-client";

const stop = new AbortController();
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function work(session) {
  for (let id = 0; id < 1024 && !stop.signal.aborted; id++) {
    const lock = await session.lock(`/ids/${id}`, { timeout: 0 }).catch((why) => {
      if (!(why instanceof Locked)) throw why;
    });
    if (!lock) continue;
    for (; lock.held && !stop.signal.aborted; await sleep(100)) {
      console.log(`id ${id} token ${lock.token}`); // the work
    }
    return;
  }
  throw new Locked("all ids are taken");
}

while (!stop.signal.aborted) {
  let session;
  try {
    session = await db.session();
    await work(session);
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
