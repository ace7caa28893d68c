// Work on one machine at a time, until this program is interrupted: node leader.mjs http://localhost:8080 web7
import { setTimeout as sleep } from "node:timers/promises";
import { Client, put } from "doozer-client";

const [url = "http://localhost:8080", name = "me"] = process.argv.slice(2);
const db = new Client(url);
const stop = new AbortController();
for (const event of ["SIGINT", "SIGTERM"]) process.once(event, () => stop.abort());

await db.lead("/billing/leader", async ({ check, signal, token }) => {
  console.log("this machine leads, with token", token);
  for (;;) {
    await db.commit(check, put("/billing/worker", name), { signal }); // fails if the leadership was lost
    await sleep(1000, undefined, { signal }); // throws when the work has to stop
  }
}, { value: name, signal: stop.signal });
