// Check how a mirror loads its files, and how it behaves as one of many. See internal/test/ext/clients/typescript_test.go.
import assert from "node:assert/strict";
import { Client, Unavailable } from "doozer-client";
import { FakeNode, until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();
const full = { status: 503, error: "OTHER", detail: "in other words", reason: "NODE_FULL" };

/** A beat with the id of the latest change is no sign of a node that is behind. */
async function checkBeatAfterChange(node) {
  const mirror = await new Client(node.url, { timeout: 60_000 }).mirror("/m/*");
  node.stream.write(`: up to here\nid: ${node.set("/m/a", "2")}\n\n`);
  await mirror.wait(node.set("/m/a", "3"));
  assert.equal(node.asked.length, 2);
  mirror.close();
}

/** If a proxy refuses only the shared stream, a mirror has its own. */
async function checkProxyWithoutPost(node) {
  const mirror = await new Client(node.url, { timeout: 60_000 }).mirror("/m/*");
  await mirror.wait(node.set("/m/a", "2"));
  mirror.close();
}

/** If only the shared stream times out, a mirror starts with its own. After the second time, it has that for good. */
async function checkProxyWithoutRoute(node) {
  const [answer, { warn }, warnings] = [node.answer.bind(node), console, []];
  console.warn = (text) => warnings.push(text);
  node.answer = (url, response) => {
    if (url !== "/v1/watches") return answer(url, response);
    skip(20_000);
    return response.writeHead(503).end();
  };
  const db = new Client(node.url, { timeout: 20_000 });
  const mirror = await db.mirror("/m/*");
  await until("the mirror has a stream", () => node.count("/v1/watch") === 3);
  await mirror.wait(node.set("/m/a", "2"));
  mirror.close();
  skip(3_600_000);
  assert.deepEqual([db.sharing.isOffered, warnings.length], [false, 1]);
  console.warn = warn;
}

/** A mirror is not returned without a watch. The error has its reason. */
async function checkRefusedWatch(node) {
  node.refusals.set("/v1/watch", full);
  await assert.rejects(new Client(node.url, { timeout: 1500 }).mirror("/m/*"), (why) => why instanceof Unavailable && why.reason === "NODE_FULL");
}

/** A watch pauses for a random part of a limit that doubles. Meanwhile a session is renewed, and no file is read again. */
async function checkPauses(node) {
  const [{ random }, { setTimeout }] = [Math, globalThis];
  const part = 777 / 1024;
  const pauses = [];
  Math.random = () => part;
  globalThis.setTimeout = (end, ms) => {
    if (![1000, 2000, 4000].includes(ms / part)) return setTimeout(end, ms);
    pauses.push({ limit: ms / part, end });
    return undefined;
  };

  const db = new Client(node.url, { timeout: 60_000 });
  const [mirror, session] = [await db.mirror("/m/*"), await db.session()];
  for (const [i, limit] of [1000, 2000, 4000, 4000].entries()) {
    node.stream.destroy();
    await until("the watch pauses", () => pauses.length > i);
    if (i === 0) await until("the session is renewed", () => node.count("/v1/sessions/s") > 0);
    assert.deepEqual([pauses[i].limit, node.count("/v1/watch"), mirror.problem instanceof Unavailable], [limit, i + 1, true]);
    pauses[i].end();
    await until("the watch continues", () => !mirror.problem);
  }
  assert.deepEqual([node.count("/v1/walk"), session.alive], [1, true]);
  mirror.close();
  await session.close();
  [Math.random, globalThis.setTimeout] = [random, setTimeout];
}

/** The clients of a dead node go to all of the others. */
async function checkSpread(dead) {
  dead.refusals.set("/", full);
  const others = [await new FakeNode().start(), await new FakeNode().start()];
  for (let i = 0; i < 40; i++) {
    const db = new Client([dead.url, ...others.map(({ url }) => url)], { timeout: 60_000 });
    Object.assign(db.nodes.choice, { first: 0, prepare() {} }); // without probes
    await db.get("/m/a");
  }
  for (const node of others) {
    assert.ok(node.asked.length > 0);
    node.close();
  }
}

/** After a change of its rights, a mirror asks no node to continue. Without a new watch it has the new files, and a problem. */
async function checkRightsChange(node) {
  const mirror = await new Client(node.url, { timeout: 1500 }).mirror("/m/*");
  node.files = [{ path: "/m/b", rev: 3, value: "2" }];
  node.refusals.set("/v1/watch", full);
  node.asked = [];
  node.stream.end(`event: end\ndata: {"error":"TOO_LATE","reason":"RIGHTS_CHANGED"}\n\n`);
  await until("the mirror has other files", () => mirror.get("/m/b"));
  assert.deepEqual([mirror.get("/m/a"), mirror.problem.reason, node.asked[0].slice(0, 8)], [undefined, "NODE_FULL", "/v1/walk"]);
  node.refusals.clear();
  await until("the mirror is live", () => !mirror.problem);
  assert.equal(node.count("/v1/walk"), 1);
  mirror.close();
}

/** A node that is cut off accepts a new watch, too. That does not end the problem of a mirror. */
async function checkCutOff(node) {
  const mirror = await new Client(node.url, { timeout: 1500 }).mirror("/m/*");
  node.refusals.set("/v1/walk", { status: 503, error: "OTHER", detail: "no quorum", reason: "NO_QUORUM" });
  node.stream.write(`: up to here\nid: ${node.rev}\n\n`);
  await until("the mirror notices it", () => mirror.problem);

  node.asked = [];
  node.stream.destroy();
  await until("the mirror asks for a majority", () => node.count("/v1/walk") > 0 && node.count("/v1/watch") > 0);
  await until("the new stream is read", () => mirror.progress.isLive);
  assert.ok(mirror.problem instanceof Unavailable);

  node.refusals.clear();
  await mirror.wait(node.set("/m/a", "2"), 60_000);
  assert.equal(mirror.problem, undefined);
  mirror.close();
}

const ofProxies = [checkProxyWithoutPost, checkProxyWithoutRoute];
for (const check of [checkCutOff, ...ofProxies, checkBeatAfterChange, checkRefusedWatch, checkPauses, checkSpread, checkRightsChange]) {
  const node = await new FakeNode().start();
  await check(node);
  node.close();
}
console.log("all is well");
