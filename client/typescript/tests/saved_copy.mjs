// Check the saved copy of a mirror, in the current folder. See internal/test/ext/clients/typescript_test.go.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { Client, Denied, OldCopy, Rejected, Unavailable } from "doozer-client";
import { FakeNode, until } from "./fake_node.mjs";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();
const DAY = 86_400_000;
const secret = "kim:s3cret-of-twenty-letters";
const user = createHash("sha256").update("kim").digest("hex");
const down = { status: 503, error: "READONLY" };
const denied = { status: 401, error: "OTHER", detail: "permission denied", reason: "PERMISSION_DENIED" };
const save = "copies/m.json";
const warnings = [];
console.warn = (text) => warnings.push(text);

const connect = (node, options = {}) => new Client(node.url, { secret, timeout: 60_000, ...options });
const begin = (node, wait = 60_000) => connect(node).mirror("/m/*", { save, wait });
const saved = () => JSON.parse(fs.readFileSync(save, "utf8"));

/** Saves the files of a node, and ends the mirror. */
async function saveOnce(node) {
  const mirror = await begin(node);
  const { copy } = mirror;
  mirror.close();
  await copy.close();
}

/** The copy has the bytes of all files, follows their changes, and is private. */
async function checkContent(node) {
  node.files.push({ path: "/m/b", rev: 3, base64: "/w==" }, { path: "/m/c", rev: 4, value: "\ufeffé" }, { path: "/m/d", rev: 4, value: "" });
  node.files.unshift({ path: "/m/0", rev: 4, value: "é".repeat(100_000) }); // more than one part
  const mirror = await begin(node);
  const { time, ...rest } = saved();
  assert.deepEqual(rest, { version: 1, addresses: [node.url], glob: "/m/*", user, cluster: "A", rev: 5, files: node.files });
  assert.match(time, /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/);
  assert.deepEqual([fs.statSync(save).mode & 0o777, fs.readdirSync("copies"), mirror.age], [0o600, ["m.json"], 0]);

  const { rev } = await mirror.wait(node.set("/m/a", "2"));
  mirror.close();
  await until("the last change is saved", () => saved().rev === rev);
}

/** The copy has no part of a secret of the cluster. The length of a user's secret counts in bytes, as at the nodes. */
async function checkSecrets(node) {
  for (const [text, expected] of [["kim:short", ""], [`kim:${"ж".repeat(10)}`, user], [secret, user]]) {
    const mirror = await connect(node, { secret: text }).mirror("/m/*", { save, wait: 60_000 });
    assert.deepEqual([saved().user, fs.readFileSync(save, "utf8").includes("kim")], [expected, false]);
    mirror.close();
    await mirror.copy.close();
  }
}

/** A mirror starts with the copy, says how old that is, and becomes live. The age is true for files that have not changed for days. */
async function checkStart(node) {
  const { now } = Date;
  const first = await begin(node);
  const { ino } = fs.statSync(save);
  Date.now = () => now() + 3 * DAY;
  node.beat();
  await until("the time is renewed", () => Date.parse(saved().time) > now() + 2 * DAY);
  assert.equal(fs.statSync(save).ino, ino, "the files are not written again");
  first.close();

  Date.now = () => now() + 4 * DAY;
  node.refusals.set("/", down);
  assert.deepEqual(warnings, []);
  const mirror = await begin(node, 100);
  assert.match(warnings.join("\n"), /^doozer: the mirror of \/m\/\* is not live: .*m\.json, which is 86\d\d\d s old.*$/);
  assert.ok(mirror.problem instanceof OldCopy);
  assert.match(mirror.problem.message, /m\.json, which is 86\d\d\d s old/);
  assert.deepEqual([mirror.get("/m/a").text, Math.round(mirror.age / DAY)], ["1", 1]);

  node.files = [{ path: "/m/b", rev: 6, value: "2" }];
  node.refusals.clear();
  const { value } = await mirror.changes().next();
  assert.deepEqual(value.map(({ path, now }) => [path, now?.text]), [["/m/a", undefined], ["/m/b", "2"]]);
  assert.equal(mirror.problem, undefined);
  await until("the new files are saved", () => saved().files[0].path === "/m/b");
  assert.equal(warnings.length, 1);
  mirror.close();
  Date.now = now;
}

/** The waits of a client's mirrors overlap, also if they begin one after the other. An answer begins the count again. */
async function checkOverlap(node) {
  await saveOnce(node);
  node.refusals.set("/", down);
  const db = connect(node, { timeout: DAY });
  const first = await db.mirror("/m/*", { save, wait: 0 });
  await until("the first mirror has failed", () => db.nodes.silence.lengthAt(performance.now()) > 0);
  for (let i = 0; i < 120; i++) {
    skip(5000);
    await assert.rejects(db.ask("GET", "/v1/files/a", {}, { node: 0 }), Unavailable);
  }
  const late = await db.mirror("/m/*", { save, wait: 600_000, signal: AbortSignal.timeout(60_000) });
  assert.ok(first.problem instanceof OldCopy && late.problem instanceof OldCopy);

  node.refusals.clear();
  await db.get("/a");
  assert.equal(db.nodes.silence.lengthAt(performance.now()), 0);
  await db.close();
}

/** No mirror uses the copy of another source, a damaged one, or one that others may have written. */
async function checkUnusable(node) {
  await saveOnce(node);
  node.refusals.set("/", down);
  const good = saved();
  const refuses = (says) => {
    const started = connect(node, { timeout: 200 }).mirror("/m/*", { save, wait: 0 });
    return assert.rejects(started, (why) => why instanceof Unavailable && why.message.includes(says));
  };
  for (const [says, text] of [
    ["other addresses", JSON.stringify({ ...good, addresses: ["http://127.0.0.1:1"] })],
    ["another glob", JSON.stringify({ ...good, glob: "/m/**" })],
    ["another user", JSON.stringify({ ...good, user: "" })],
    ["version 1", JSON.stringify({ ...good, version: 2 })],
    ["version 1", "null"],
    ["damaged", JSON.stringify(good).slice(0, -2)],
    ["damaged", JSON.stringify({ ...good, time: "soon" })],
    ["damaged", JSON.stringify({ ...good, files: [{ path: "/m/a", rev: 2 }] })],
  ]) {
    fs.writeFileSync(save, text);
    await refuses(says);
  }
  fs.writeFileSync(save, JSON.stringify(good));
  fs.chmodSync(save, 0o666);
  await refuses("other users can write");
  fs.rmSync(save);
  await refuses("ENOENT");
}

/** A refusal deletes the copy: at the start, while the mirror shows the copy, and while it is live. That of another user stays. */
async function checkRefusal(node) {
  await saveOnce(node);
  node.refusals.set("/", denied);
  await assert.rejects(connect(node, { secret: secret.replace("kim", "lee") }).mirror("/m/*", { save, wait: 60_000 }), Denied);
  assert.equal(saved().user, user);
  await assert.rejects(begin(node), Denied);
  assert.deepEqual(fs.readdirSync("copies"), []);

  for (const isDown of [true, false]) {
    node.refusals.clear();
    await saveOnce(node);
    if (isDown) node.refusals.set("/", down);
    const mirror = await begin(node, isDown ? 0 : 60_000);
    node.refusals.set("/", denied);
    node.stream.destroy();
    await until("the copy is deleted", () => mirror.problem && fs.readdirSync("copies").length === 0);
    assert.ok((mirror.problem.cause ?? mirror.problem) instanceof Denied);
    assert.equal(mirror.get("/m/a").text, "1");
    mirror.close();
  }
}

/** A name that cannot be a copy is an error. A link is followed. A write that fails later does not end the mirror. */
async function checkPlaces(node) {
  for (const [name, says] of [["", /name of a file/], [5, /name of a file/], ["copies", /not a regular file/], ["none/m.json", /ENOENT/]]) {
    await assert.rejects(connect(node).mirror("/m/*", { save: name }), says);
  }
  await assert.rejects(connect(node).mirror("/m/*", save), /the options are an object/);

  fs.symlinkSync("target.json", save);
  const mirror = await begin(node);
  assert.ok(fs.lstatSync(save).isSymbolicLink() && saved().rev === 5);

  fs.renameSync("copies", "moved");
  const rev = node.set("/m/a", "2");
  await until("the write fails", () => mirror.saveProblem);
  assert.deepEqual([mirror.get("/m/a").text, mirror.problem, warnings.length], ["2", undefined, 1]);
  fs.renameSync("moved", "copies");
  node.beat();
  await until("the write is repeated", () => saved().rev === rev && !mirror.saveProblem);
  mirror.close();
}

/** A mirror shows and saves only states that pass, and starts with its copy while the files are broken. */
async function checkRejected(node) {
  const start = (more) => connect(node).mirror("/m/*", { save, wait: 60_000, check: ({ files }) => JSON.parse(files.get("/m/a").text), ...more });
  const first = await start();
  const rev = node.set("/m/a", "{");
  await assert.rejects(first.wait(rev), (why) => why === first.rejected && why.rev === rev && why.cause instanceof SyntaxError);
  assert.deepEqual([first.value, first.get("/m/a").text, first.problem], [1, "1", first.rejected]);
  first.close();
  await first.copy.close();

  node.files = [{ path: "/m/a", rev, value: "{" }, { path: "/m/b", rev, value: "2" }];
  await assert.rejects(start({ save: undefined }), Rejected);
  await assert.rejects(start({ check: () => false }), /returned false; the saved copy .* cannot be used/);
  await assert.rejects(start({ check: () => Promise.reject(new Error("late")) }), /must not be async/);

  fs.writeFileSync(save, JSON.stringify({ ...saved(), addresses: ["http://replaced"] })); // the cluster is the same
  const mirror = await start();
  assert.ok(mirror.value === 1 && mirror.rejected && mirror.problem instanceof OldCopy);
  const next = mirror.changes().next();
  node.set("/m/a", "3");
  assert.deepEqual((await next).value.map(({ old, now }) => [old?.text, now.text]), [["1", "3"], [undefined, "2"]]);
  assert.deepEqual([mirror.value, mirror.problem], [3, undefined]);

  await assert.rejects(mirror.wait(node.set("/m/a", "{")), Rejected);
  node.refusals.set("/", denied);
  node.stream.destroy();
  await until("the copy is deleted", () => mirror.problem instanceof Denied && fs.readdirSync("copies").length === 0);
  mirror.close();
}

/** A copy keeps no file that has become hidden, also if no state follows, or none passes. */
async function checkHidden(node) {
  const changeRights = () => node.stream.end(`event: end\ndata: {"error":"TOO_LATE","reason":"RIGHTS_CHANGED"}\n\n`);
  const plain = await begin(node);
  node.refusals.set("/", down);
  changeRights();
  await until("the copy is deleted", () => !fs.existsSync(save));
  plain.close();

  node.refusals.clear();
  const [good] = node.files;
  for (const [next, isKept] of [[[{ ...good, value: "{" }], true], [[], false]]) {
    node.files = [good];
    const mirror = await connect(node).mirror("/m/*", { save, wait: 60_000, check: ({ files }) => JSON.parse(files.get("/m/a").text) });
    node.files = next;
    changeRights();
    await until("the files are rejected", () => mirror.rejected);
    mirror.close();
    await mirror.copy.close();
    assert.equal(fs.existsSync(save), isKept);
  }
}

/** A copy survives an empty cluster, a new address and fsGroup. Its own cluster can empty it. */
async function checkSurvival(node) {
  await saveOnce(node);
  const good = saved();
  [node.files, node.cluster] = [[], "B"];
  await saveOnce(node);
  assert.deepEqual(saved(), good);

  fs.writeFileSync(save, JSON.stringify({ ...good, cluster: undefined, addresses: [node.url, "http://replaced"] }));
  fs.chmodSync(save, 0o660);
  node.refusals.set("/", down);
  const mirror = await begin(node, 0);
  assert.equal(mirror.get("/m/a").text, "1");
  mirror.close();

  node.refusals.clear();
  for (const [ofCopy, ofNode] of [
    ["A", "A"],
    [undefined, "A"], // as from release 1.1.0
    ["A", ""],
  ]) {
    fs.writeFileSync(save, JSON.stringify({ ...good, cluster: ofCopy }));
    node.cluster = ofNode;
    await saveOnce(node);
    assert.deepEqual(saved().files, []);
  }
}

/** A file that is no copy is neither replaced nor deleted. */
async function checkOtherFile(node) {
  fs.writeFileSync(save, '{"version":1,"db":"mine"}');
  const mirror = await begin(node);
  assert.match(mirror.saveProblem.message, /no saved copy/);
  mirror.close();
  node.refusals.set("/", denied);
  await assert.rejects(begin(node), Denied);
  assert.equal(saved().db, "mine");
}

const checks = [checkContent, checkSecrets, checkStart, checkOverlap, checkUnusable, checkRefusal, checkPlaces, checkRejected, checkHidden];
for (const check of [...checks, checkSurvival, checkOtherFile]) {
  process.chdir(fs.mkdtempSync("check"));
  fs.mkdirSync("copies");
  const node = await new FakeNode().start();
  warnings.length = 0;
  await check(node);
  node.close();
  process.chdir("..");
}
console.log("all is well");
