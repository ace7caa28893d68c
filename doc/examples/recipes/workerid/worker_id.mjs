// Holds the lowest id that no other running copy of this program has.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, Locked } from "doozer-client";

const ids = 1024; // how many there are, from 0 on

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function work(session) {
  for (let id = 0; id < ids && !signal.aborted; id++) {
    const lock = await session.lock(`/ids/${id}`, { timeout: 0, signal }).catch((why) => {
      if (!(why instanceof Locked)) throw why;
    });
    if (!lock) continue;
    for (; lock.held && !signal.aborted; await sleep(100)) {
      console.log(`id ${id} token ${lock.token}`); // the work
    }
    return;
  }
  throw new Locked("all ids are taken");
}

while (!signal.aborted) {
  let session;
  try {
    session = await db.session({ signal });
    await work(session);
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
