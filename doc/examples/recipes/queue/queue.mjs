// Works on the jobs in /queue/jobs, and writes their results to /queue/done.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, del, Locked, NotFound, put } from "doozer-client";

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function work(session) {
  const jobs = await db.mirror("/queue/jobs/*", { signal });
  try {
    for (; session.alive && !signal.aborted; await sleep(200)) {
      for (const path of jobs.view.files.keys()) {
        if (jobs.get(path) && !signal.aborted) await runJob(session, path);
      }
    }
  } finally {
    jobs.close();
  }
}

/** @param {import("doozer-client").Session} session @param {string} path */
async function runJob(session, path) {
  const name = path.slice(path.lastIndexOf("/") + 1);
  let lock;
  try {
    lock = await session.lock(`/queue/locks/${name}`, { timeout: 0, signal });
    const job = await db.get(path, { signal });
    console.log(`running ${name}`);
    const result = Buffer.from(job.value).toString("hex"); // the job
    await db.commit(lock.check, del(path, job.rev), put(`/queue/done/${name}`, result), { signal });
  } catch (why) {
    if (!(why instanceof Locked || why instanceof NotFound)) throw why; // another worker runs it, or has just finished it
  } finally {
    await lock?.release();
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
