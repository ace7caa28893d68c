// Mirror files while a cluster has trouble. See internal/test/ext/clients/mirrors_test.go. The addresses of the nodes are the first argument.
// It prints each new state, as the mirror has it and as its changes make it, until standard input ends.
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const mirror = await new Client(process.argv[2], { timeout: 60_000 }).mirror("/m/**");
const files = new Map(mirror.view.files);
const problems = [];

async function follow() {
  for await (const changes of mirror.changes()) {
    for (const { path, old, now } of changes) {
      if (files.get(path) !== old) problems.push(`${path} was ${files.get(path)?.text}, not ${old?.text}`);
      if (now) files.set(path, now);
      else files.delete(path);
    }
  }
}

const textsOf = (files) => Object.fromEntries([...files].map(([path, file]) => [path, file.text]));
const following = follow();
let isOver = false;
process.stdin.on("end", () => (isOver = true)).resume();
for (let shown; !isOver; await sleep(20)) {
  const now = JSON.stringify({ view: textsOf(mirror.view.files), changes: textsOf(files), behind: mirror.problem !== undefined, problems });
  if (now !== shown) console.log((shown = now));
}
mirror.close();
await following;
