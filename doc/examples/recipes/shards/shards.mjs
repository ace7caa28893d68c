// Divides eight shards evenly among the running copies of this program.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, Locked, put } from "doozer-client";

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function work(session) {
  const me = `/shards/workers/${session.name}`;
  await session.set(me, "", { signal });
  const workers = await db.mirror("/shards/workers/*", { signal });
  const locks = new Map();
  try {
    for (; session.alive && !signal.aborted; await sleep(200)) {
      const paths = [...workers.view.files.keys()].sort();
      for (let shard = 0; shard < 8; shard++) {
        const isMine = paths[shard % paths.length] === me;
        const lock = locks.get(shard);
        if (isMine && !lock) {
          try {
            locks.set(shard, await session.lock(`/shards/locks/${shard}`, { timeout: 0, signal }));
          } catch (why) {
            if (!(why instanceof Locked)) throw why; // otherwise the previous owner lets go soon
          }
        } else if (isMine) {
          await db.commit(lock.check, put(`/shards/progress/${shard}`, me), { signal }); // the work
          console.log(`shard ${shard} token ${lock.token}`);
        } else if (locks.delete(shard)) {
          await lock.release();
        }
      }
    }
  } finally {
    workers.close();
  }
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
