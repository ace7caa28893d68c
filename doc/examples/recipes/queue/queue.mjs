// Works on the jobs in /queue/jobs, and writes their results to /queue/done.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, check, DoozerError, del, Locked, NotFound, put } from "doozer-client";

const stop = new AbortController();
for (const signal of ["SIGTERM", "SIGINT"]) process.once(signal, () => stop.abort());
const db = await Client.fromFile();

/** @param {import("doozer-client").Session} session */
async function work(session) {
  const jobs = await db.mirror("/queue/jobs/*");
  try {
    for (; session.alive && !stop.signal.aborted; await sleep(200)) {
      for (const path of jobs.view.files.keys()) {
        if (jobs.get(path) && !stop.signal.aborted) await runJob(session, path);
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
    lock = await session.lock(`/queue/locks/${name}`, { timeout: 0 });
    const job = await db.get(path);
    console.log(`running ${name}`);
    const result = job.text.toUpperCase(); // the job
    await db.commit(lock.check, check(path, job.rev), del(path), put(`/queue/done/${name}`, result));
  } catch (why) {
    if (!(why instanceof Locked || why instanceof NotFound)) throw why; // another worker runs it, or has just finished it
  } finally {
    await lock?.release();
  }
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
