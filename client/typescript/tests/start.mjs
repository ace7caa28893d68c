// Counts the handshakes and streams of a program's start. The arguments are a node, a proxy with TLS for it, and the proxy's CA.
import assert from "node:assert/strict";
import tls from "node:tls";
import { Client, TooLate } from "doozer-client";
import { until } from "./fake_node.mjs";

const [, , plain, secure, ca] = process.argv;
const admin = new Client(plain, { timeout: 600_000 });
await admin.set("/services/db/a", "a:1");

// The clocks stand still, so that a busy machine causes no hedge or renewal, and ends no gathering.
const [date, steady] = [Date.now(), Math.ceil(performance.now())];
let elapsed = 0;
Date.now = () => date + elapsed;
performance.now = () => steady + elapsed;

let counts;
const { connect } = tls;
tls.connect = (options) => {
  counts.handshakes++;
  return connect(options);
};

/** Returns a new client, and resets the counts. `change` may replace its checks of watches. */
function newClient(change = (request) => request) {
  counts = { handshakes: 0, checks: 0, streams: 0 };
  const db = new Client(secure, { ca, timeout: 600_000 });
  const [open, check] = [db.nodes.open.bind(db.nodes), db.nodes.checkWatch.bind(db.nodes)];
  db.nodes.open = (request, silence) => ++counts.streams && open(request, silence);
  db.nodes.checkWatch = (request) => ++counts.checks && check(change(request));
  return db;
}

// A start waits for one handshake. Its watches then open one stream, and miss no change. Only a session needs a second connection.
for (const registers of [false, true]) {
  const db = newClient();
  const [mirror, service] = [await db.mirror("/config"), await db.discover("db")];
  if (registers) await db.register("www", "a", "a:1");
  const rev = await admin.set("/config/a", "1");
  await admin.set(`/services/db/${rev}`, "b:1");
  assert.deepEqual(counts, { handshakes: 1, checks: 1, streams: 0 });

  elapsed += 20;
  await until("the changes arrive", () => mirror.view.rev === rev && service.instances.some(({ name }) => name === String(rev)));
  assert.deepEqual(counts, { handshakes: registers ? 2 : 1, checks: 1, streams: 1 });
  await db.close();
}

// A caller that waits for a change does not wait for further watches.
const waiting = newClient();
await (await waiting.mirror("/config")).wait(await admin.set("/config/a", "2"));
await waiting.close();

// If the node refuses the watch, the start of the mirror fails.
const refused = newClient((request) => ({ ...request, query: { glob: "no/slash*" } }));
await assert.rejects(refused.mirror("/config"), { status: 400 });
await refused.close();

// If the history is gone, the mirror reads its files again.
const late = newClient((request) => {
  if (counts.checks === 1) throw new TooLate("the history is gone");
  return request;
});
await (await late.mirror("/config")).wait(await admin.set("/config/a", "3"));
assert.equal(counts.checks, 2);
await late.close();
console.log("all is well");
