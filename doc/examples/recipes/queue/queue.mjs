// Works on the jobs in /queue/jobs, and writes their results to /queue/done.
import { setTimeout as sleep } from "node:timers/promises";
import { Client, DoozerError, del, Locked, NotFound, put } from "doozer-client";

const retryAfter = 60_000; // the shortest time before a worker repeats a job that has failed, in milliseconds

const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGTERM", "SIGINT"]) process.once(name, () => stop.abort());
const db = await Client.fromFile();

/** @typedef {import("doozer-client").Session} Session */

/** Runs jobs until the program is stopped or its session is lost. A signal does not interrupt a job. @param {Session} session */
async function work(session) {
  const jobs = await db.mirror("/queue/jobs/**", { signal });
  const failed = new Map();
  try {
    while (session.alive && !signal.aborted) {
      if (await runFirstJob(session, jobs, failed)) continue;
      await sleep(200);
      for (const [id, at] of failed) if (performance.now() - at > retryAfter) failed.delete(id);
    }
  } finally {
    jobs.close();
  }
}

/**
 * Runs the first job that is free and has not failed. Returns false if there is none.
 * @param {Session} session @param {import("doozer-client").Mirror} jobs @param {Map<string, number>} failed
 */
async function runFirstJob(session, jobs, failed) {
  for (const { path, rev } of jobs.view.files.values()) {
    const id = `${path} ${rev}`; // a rewritten job counts as a new one
    try {
      if (jobs.get(path) && !failed.has(id) && (await runJob(session, path))) return true;
    } catch (why) {
      console.error(`${path} has failed: ${why}`);
      failed.set(id, performance.now());
      return true;
    }
  }
  return false;
}

/**
 * Runs a job, and replaces it by its result. Returns false if another worker runs it, or has just finished it.
 * @param {Session} session @param {string} path
 */
async function runJob(session, path) {
  const name = path.slice("/queue/jobs/".length);
  const lock = await session.lock(`/queue/locks/${name}`, { timeout: 0 }).catch((why) => {
    if (!(why instanceof Locked)) throw why;
  });
  if (!lock) return false;
  try {
    const job = await db.get(path).catch((why) => {
      if (!(why instanceof NotFound)) throw why;
    });
    if (!job) return false;
    console.log(`running ${name}`);
    const result = Buffer.from(job.value).toString("hex"); // the job, which may throw an error
    await db.commit(lock.check, del(path, job.rev), put(`/queue/done/${name}`, result));
    return true;
  } finally {
    await lock.release();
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
