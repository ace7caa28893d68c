// The TypeScript program of TestMaintenanceThereAndBack, which describes it: busy.mts DIRECTORY WRITERS PAUSE_MS
import { basename } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, type Lock, type Mirror, put } from "doozer-client";

/** Prints the number of the mirror's files and their highest value after each change. */
async function keepReporting(settings: Mirror): Promise<void> {
  for await (const _ of settings.changes()) {
    const values = Array.from(settings.view.files.values(), (file) => Number(file.text));
    console.log(`mirrors ${values.length} ${Math.max(0, ...values)}`);
  }
}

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
void keepReporting(await db.mirror("/app/settings/*"));
await db.register("busy", basename(directory), "10.0.0.1:80", undefined, { background: true });

const session = await db.session();
const lock = await session.lock(`${directory}/lock`);
console.log(`locked ${session.name} ${lock.token}`);

for (let writer = 0; writer < Number(writers); writer++) {
  void keepWriting(db, lock, `${directory}/data/${writer}`, Number(pause));
}
await lock.waitLost();
console.log("lost");
process.exit(1);
