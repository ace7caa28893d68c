// Check mirrors against the table that they share with other clients. See internal/test/ext/clients/mirrors_test.go. The table is the first argument.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import * as doozer from "doozer-client";

console.warn = () => undefined; // of denials

/** Returns a client that has had an answer. On a busy machine, a new one would rightly ask twice. */
function connect(server) {
  const db = new doozer.Client(`http://127.0.0.1:${server.address().port}`, { timeout: 60_000 });
  db.nodes.choice.lateness.noteLatency("read", 1, 0);
  return db;
}

/** Hands over steps of a case, each to one request. */
class Steps {
  sent = [];
  takers = [];

  put(step) {
    this.sent.push(step);
    this.takers.shift()?.();
  }

  async take() {
    while (this.sent.length === 0) await new Promise((resolve) => this.takers.push(resolve));
    return this.sent.shift();
  }
}

const refusals = {
  TOO_LATE: { status: 410, error: "TOO_LATE" },
  DENIED: { status: 403, error: "OTHER", detail: "permission denied", reason: "PERMISSION_DENIED" },
};

/** Starts a node that sends the steps of one case. Undefined ends a watch. */
async function startNode(steps) {
  let refusal; // of the next watch
  let last; // the id of the last event
  let rev; // that of the files

  async function sendChanges(response) {
    const send = (kind, id, data) => response.write([kind, `id: ${(last = id)}`, ...(data ? [`data: ${data}`] : []), "\n"].join("\n"));
    response.writeHead(200, { "Content-Type": "text/event-stream" });
    send(": up to here", last || String(rev));
    for (let step; (step = await steps.take());) {
      if (step.end) {
        refusal = refusals[step.end];
        if (step.end === "BEHIND") {
          send(": up to here", last);
          await once(response, "close"); // the client ends the watch
        }
        break;
      }
      const changes = Object.entries(step.changes);
      for (const [i, [path, value]] of changes.entries()) {
        const more = step.partial || i + 1 < changes.length;
        const data = JSON.stringify({ path, rev: step.rev, value: value ?? undefined, more });
        send(`event: ${value === null ? "del" : "set"}`, more ? `${step.rev}.${i + 1}` : String(step.rev), data);
      }
    }
    response.end();
  }

  const node = createServer(async ({ url, headers }, response) => {
    const sendJSON = (status, told) => response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(told));
    const position = headers["last-event-id"] ?? "";
    if (url.startsWith("/v1/watches")) {
      response.writeHead(406).end(); // as a proxy would; so the mirror has a stream of its own
    } else if (url.includes("limit=1")) {
      sendJSON(200, { rev: rev + 1, files: [] });
    } else if (url.startsWith("/v1/walk")) {
      const step = await steps.take();
      [rev, last] = [step.rev, ""];
      sendJSON(200, { rev, files: Object.entries(step.files).map(([path, [value, rev]]) => ({ path, value, rev })) });
    } else if (refusal) {
      const { status, ...told } = refusal;
      refusal = undefined;
      sendJSON(status, told);
    } else if (position !== last || (!position && !url.includes(`rev=${rev + 1}`))) {
      sendJSON(400, { error: "OTHER", detail: `${url} and "${position}" do not follow ${rev} and "${last}"` });
    } else {
      await sendChanges(response);
    }
  }).listen(0, "127.0.0.1");
  await once(node, "listening");
  return node;
}

/** A mirror that has ended, or whose files are forbidden, does not show old files. */
function checkHidden(mirror, name) {
  assert.throws(() => mirror.get("/m/a"), (why) => why.name === name && mirror.problem === why);
}

const textOf = (file) => file?.text ?? null;

for (const test of JSON.parse(readFileSync(process.argv[2], "utf8")).mirrors) {
  const steps = new Steps();
  const node = await startNode(steps);
  const [first, ...later] = test.steps;
  steps.put(first);
  const mirror = await connect(node).mirror("/m/*");
  assert.deepEqual(Object.fromEntries([...mirror.view.files].map(([path, file]) => [path, [file.text, file.rev]])), first.files, test.name);
  const changes = mirror.changes();
  for (const step of later) {
    steps.put(step);
    if (step.error) {
      await assert.rejects(mirror.wait(Number.MAX_SAFE_INTEGER), { name: step.error });
      checkHidden(mirror, step.error);
    } else if (step.differences) {
      const { value } = await changes.next();
      const got = value.map(({ path, old, now }) => [path, [textOf(old), textOf(now)]]);
      assert.deepEqual(Object.fromEntries(got), step.differences, test.name);
      assert.deepEqual([mirror.view.rev, mirror.problem], [step.rev, undefined], test.name);
    }
  }
  const other = mirror.problem ? undefined : mirror.changes(mirror.view);
  const waiting = other?.next();
  await other?.return(); // does not wait for a change
  assert.ok(!waiting || (await waiting).done);
  mirror.close();
  steps.put(undefined);
  assert.ok((await changes.next()).done);
  checkHidden(mirror, "DoozerError");
  node.close();
  node.closeAllConnections();
}

// Views keep their files while others are written and deleted, also if they are read only later.
const paths = Array.from({ length: 60 }, (_, i) => `/m/${i >> 1}${i % 2 ? "/a" : "-b"}`);
const steps = new Steps();
const node = await startNode(steps);
steps.put({ rev: 1, files: Object.fromEntries(paths.map((path) => [path, ["0", 1]])) });
const mirror = await connect(node).mirror("/m/**");
const files = new Map(paths.map((path) => [path, "0"]));
const kept = [];
for (let rev = 2; rev < 300; rev++) {
  const [path, value] = [paths[(rev * 7) % paths.length], rev % 7 < 3 ? null : String(rev)];
  if (value === null) files.delete(path);
  else files.set(path, value);
  steps.put({ rev, changes: { [path]: value } });
  if (rev % 40 >= 20) kept.push([await mirror.wait(rev), [...files]]);
}
for (const [view, want] of kept) {
  want.sort(([a], [b]) => (a.replaceAll("/", "\0") < b.replaceAll("/", "\0") ? -1 : 1));
  assert.deepEqual([...view.files].map(([path, file]) => [path, file.text]), want);
}

assert.throws(() => mirror.get("m/a"), /does not begin with a slash/);
for (const rev of [undefined, Promise.resolve(300)]) await assert.rejects(mirror.wait(rev), /a revision is a whole number/);

mirror.close();
steps.put(undefined);
node.close();
node.closeAllConnections();
console.log("all is well");
