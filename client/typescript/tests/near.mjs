// Check how the client chooses a near node. The arguments are the table and the module of the rule. See internal/test/ext/clients/near_test.go.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Socket } from "node:net";
import { Client } from "doozer-client";
import { FakeNode, until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();

/** A node at a distance. A far one answers no probe, so no check depends on the speed of the machine. */
class DistantNode extends FakeNode {
  /** "near", "far" or "cut off". */
  state = "near";
  /** The number of probes. They are not in `asked`. */
  probes = 0;
  isSick = false;

  /**
   * @param {string} url
   * @param {import("node:http").ServerResponse} response
   */
  answer(url, response) {
    if (url === "/readyz") this.probes++;
    else if (this.isSick) response.setHeader("Doozer-Sick", "0");
    if (this.state === "cut off") {
      if (url !== "/readyz") this.asked.push(url);
      response.writeHead(503).end('{"error": "OTHER"}');
    } else if (url.startsWith("/v1/access")) response.writeHead(200, { "Content-Type": "application/json" }).end("{}");
    else if (url !== "/readyz") super.answer(url, response);
    else if (this.state === "near") response.end("ok\n");
  }
}

/**
 * Runs a check with nodes in some states, and a function that returns a new client of them.
 * @param {string[]} states
 * @param {(connect: () => Client, ...nodes: DistantNode[]) => Promise<void>} check
 */
async function withNodes(states, check) {
  const nodes = await Promise.all(states.map((state) => Object.assign(new DistantNode(), { state }).start()));
  const connect = () => {
    const db = new Client(nodes.map(({ url }) => url).join(), { timeout: 600_000 });
    db.nodes.choice.lateness.limitFor = () => 600_000; // on a busy machine, hedges would rightly reach far nodes
    return db;
  };
  await check(connect, ...nodes);
  for (const node of nodes) node.close();
}

// The rule is that of the table.
const [, , table = "", rule = ""] = process.argv;
const { nextStep } = await import(rule);
/** @type {{ name: string, count: number, probes: [string, number][], step: { pause?: number | null } }[]} */
const steps = JSON.parse(readFileSync(table, "utf8")).steps;
assert.ok(steps.length > 0);
for (const { name, count, probes, step } of steps) {
  const told = probes.map(([state, took]) => ({ state, took }));
  assert.deepEqual(nextStep(told, count, 6), step.pause === null ? { pause: Infinity } : step, name);
}

// The first request goes to a near node that works, and clients spread over several of them.
await withNodes(["far", "cut off", "near", "near"], async (connect, ...nodes) => {
  for (let i = 0; i < 30; i++) await connect().walk("/m/*");
  const used = nodes.map(({ asked }) => asked.length > 0);
  assert.deepEqual(used, [false, false, true, true]);
});

// A client with one address, or at a node within the margin, has no reason to probe.
await withNodes(["near", "near"], async (connect, a, b) => {
  await new Client(String(a.url)).walk("/m/*");
  const db = connect();
  Object.assign(db.nodes.choice, { margin: 600_000 });
  for (let i = 0; i < 5; i++) {
    await Promise.all([db.walk("/m/*"), db.walk("/m/*")]);
    db.nodes.choice.quickest.set(db.nodes.choice.first, 700_000); // as if load had delayed the probe
    skip(30_000);
  }
  assert.equal(a.probes + b.probes, 1);
});

// A mirror goes to the next nearest node. It returns to the nearest one without reading its files again.
await withNodes(["near", "far", "far"], async (connect, own, next, far) => {
  const db = connect();
  Object.assign(db.nodes.choice, { margin: 0 }); // so no node is beyond comparison
  const mirror = await db.mirror("/m/*");
  [own.state, next.state] = ["cut off", "near"];
  own.stream.destroy();
  await until("the mirror is at the next node", () => next.stream && !mirror.problem);

  [own.state, own.asked, next.state] = ["near", [], "far"];
  db.nodes.choice.quickest.set(1, 600_000);
  skip(30_000);
  await until("the mirror is back", () => {
    assert.equal(mirror.problem, undefined);
    next.beat();
    return own.asked.length > 0;
  });
  assert.deepEqual([own.count("/v1/watch"), own.count("/v1/walk"), next.count("/v1/walk"), far.asked], [1, 0, 0, []]);
  mirror.close();
});

// A working stream stays when a hedge has moved the requests. The next one opens at their node.
await withNodes(["near", "far"], async (connect, own, other) => {
  const db = connect();
  const mirror = await db.mirror("/m/*");
  db.nodes.choice.lookAround = () => undefined;
  db.nodes.choice.beginWith(1);
  own.beat();
  await mirror.wait(own.set("/m/a", "2"));
  assert.deepEqual(other.asked, []);
  own.stream.destroy();
  await until("the stream has followed", () => other.stream);
  mirror.close();
});

// A client stays at a sick node while the others are sick or far. Then it moves with its mirror, which notices nothing.
await withNodes(["near", "far", "far"], async (connect, own, sick, other) => {
  const db = connect();
  const [{ choice }, mirror] = [db.nodes, await db.mirror("/m/*")];
  [own.isSick, sick.isSick, sick.state, other.state] = [true, true, "near", "near"];
  Object.assign(choice, { ring: [0, 1, 2], margin: 600_000, isNearer: (_, node) => node === 2 });
  const beat = () => {
    own.stream.write(`: sick 0\n: up to here\nid: ${++own.rev}\n\n`);
    choice.lookPause = 50;
    assert.equal(mirror.problem, undefined);
  };
  await until("the client has looked around", () => beat() ?? other.probes > 3);
  assert.deepEqual([choice.first, sick.asked, other.asked], [0, [], []]);
  delete choice.isNearer;
  await until("the mirror has moved", () => beat() ?? other.stream);
  await db.walk("/m/*");
  assert.deepEqual([sick.asked, other.count("/v1/walk")], [[], 1]);

  other.isSick = true; // a second move is slow
  const begun = performance.now();
  await db.walk("/m/*");
  assert.ok(choice.lookAt >= begun + 30_000);
  mirror.close();
});

// A client stays at its node when that answers late, and another one is no quicker than it has been.
await withNodes(["near", "far"], async (connect, own, other) => {
  const db = connect();
  await db.walk("/m/*");
  db.nodes.choice.quickest.set(0, db.nodes.choice.margin + 0.001);
  [own.state, other.state] = ["far", "near"];
  for (let i = 0; i < 4; i++) {
    await db.nodes.choice.look();
    await db.walk("/m/*");
  }
  assert.ok(other.probes > 0);
  assert.deepEqual(other.asked, []);
});

// No attempt to connect to a machine that is switched off stays behind. It would keep the program from ending.
await withNodes(["far", "near"], async (connect, off) => {
  /** @type {Socket[]} */
  const attempts = [];
  const { port } = new URL(String(off.url));
  const real = Socket.prototype.connect;
  /** @this {Socket} @param {[{ port: number }]} given */
  function connectOrHang(given) {
    if (String(given[0].port) !== port) return Reflect.apply(real, this, [given]);
    attempts.push(this);
    return this;
  }
  Object.assign(Socket.prototype, { connect: connectOrHang });
  const db = connect();
  Object.assign(db.nodes.choice, { ring: [0, 1], first: 0 });
  await db.walk("/m/*");
  Object.assign(Socket.prototype, { connect: real });
  assert.deepEqual(
    attempts.map(({ destroyed }) => destroyed),
    [true],
  );
});
console.log("all is well");
