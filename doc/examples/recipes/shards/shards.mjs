// Divides the shards evenly among the running copies of this program.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, Locked, put } from "doozer-client";

const shards = 8;
const warmUp = 6; // seconds before a new worker gets shards; no less than the session lease

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function work(session) {
  const me = `/shards/workers/${session.name}`;
  await session.set(me, "starting", { signal });
  const workers = await db.mirror("/shards/workers/*", { signal });
  const locks = new Map();
  const begun = performance.now();
  let isWarm = false;
  try {
    for (; session.alive && !signal.aborted; await sleep(200)) {
      if (!isWarm && performance.now() - begun > warmUp * 1000) {
        await session.set(me, "", { signal });
        isWarm = true;
      }
      const all = [...workers.view.files.values()];
      const warm = all.filter((file) => file.text === "");
      const paths = (warm.length > 0 ? warm : all).map((file) => file.path);
      for (let shard = 0; shard < shards; shard++) {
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
