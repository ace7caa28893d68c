// The TypeScript program of TestMaintenanceThereAndBack, which describes it: busy.mts DIRECTORY WRITERS PAUSE_MS
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type Lock, put } from "doozer-client";

/** Writes one file after the other in a directory, and prints the result of each call. */
async function keepWriting(db: Client, lock: Lock, directory: string, pause: number): Promise<never> {
  for (let n = 0; ; n++) {
    const path = `${directory}/${n}`;
    const begun = performance.now();
    try {
      const rev = await (n % 2 === 0 ? db.set(path, path) : db.commit(lock.check, put(path, path)));
      console.log(`wrote ${path} ${rev} ${Math.round(performance.now() - begun)}`);
    } catch (why) {
      console.log(`failed ${path} ${JSON.stringify(String(why))}`);
    }
    await sleep(pause);
  }
}

const [directory, writers, pause] = process.argv.slice(2);
const db = await Client.fromFile();
const session = await db.session();
const lock = await session.lock(`${directory}/lock`);
console.log(`locked ${session.name} ${lock.token}`);

for (let writer = 0; writer < Number(writers); writer++) {
  void keepWriting(db, lock, `${directory}/data/${writer}`, Number(pause));
}
await lock.waitLost();
console.log("lost");
process.exit(1);
