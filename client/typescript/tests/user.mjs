// Use a real node as a user whose rights change. See internal/test/ext/clients/typescript_test.go. The arguments are the address of the node, the
// secret of the cluster, that of the user web, and the line for it in the user's file.
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { Client, Denied, putPersistent } from "doozer-client";
import { until } from "./fake_node.mjs";

const [url, adminSecret, secret, secretLine] = process.argv.slice(2);
const admin = new Client(url, { secret: adminSecret, timeout: 60_000 });
const db = new Client(url, { secret: `web:${secret}`, timeout: 60_000 });
const setRules = (...rules) => admin.set("/ctl/user/web", secretLine + rules.join("\n"));

// A user who may read a file sees its lifetime.
await until("the cluster has times", async () => /^[1-9]/.test((await admin.walk("/ctl/format")).files[0]?.text ?? ""));
await setRules("read /shop/title", "read /shop/keys/**");
await admin.set("/shop/title", "one", { ttl: 10_000 / 3 });
await admin.set("/shop/title", "one");
const { lifetime, timeLeft } = await db.get("/shop/title");
assert.ok(lifetime === 3333.333 && timeLeft > 3000 && timeLeft <= lifetime, `${timeLeft} of ${lifetime}`);
await admin.commit(putPersistent("/shop/title", "one"));
assert.deepEqual(Object.keys(await db.get("/shop/title")), ["path", "value", "text", "rev"]);
for (const ttl of [0, 0.5, "10", null, Number.NaN, 1e9]) await assert.rejects(admin.set("/a", "x", { ttl }), /ttl is a number of seconds/);

// Long values take no requests of their own.
await admin.set("/shop/db/host", "192.0.2.7");
await admin.set("/shop/keys/pay", new Uint8Array(5000).fill(255));
const { fetch } = globalThis;
const routes = new Set(); // on a busy machine, the client repeats a late request
globalThis.fetch = (...request) => {
  if (!request[0].includes("/v1/files/ctl/")) routes.add(new URL(request[0]).pathname); // a saved copy also asks which cluster this is
  return fetch(...request);
};
const mirror = await db.mirror("/shop/**", { save: "shop.json", wait: 60_000 });
assert.deepEqual([mirror.get("/shop/keys/pay").value.length, [...routes]], [5000, ["/v1/walk", "/v1/watches"]]);

// A mirror and follow get the files that become visible, and lose the others. A watch ends.
const [following, watching] = [db.follow("/shop/**"), db.watch("/shop/**")];
const next = async (changes) => (await changes.next()).value.path;
assert.deepEqual([await next(following), await next(following)], ["/shop/keys/pay", "/shop/title"]);
await db.get("/shop/title"); // the watch has begun then
await setRules("read /shop/title", "read /shop/db/**");
const { value } = await mirror.changes().next();
assert.deepEqual(value.map(({ path, now }) => [path, now?.text]), [["/shop/db/host", "192.0.2.7"], ["/shop/keys/pay", undefined]]);
assert.deepEqual([await next(following), await next(following)], ["/shop/keys/pay", "/shop/db/host"]);
await mirror.wait(await admin.set("/shop/title", "two"));
assert.equal(mirror.problem, undefined);
await assert.rejects(watching.next(), { name: "TooLate", reason: "RIGHTS_CHANGED" });
await until("the copy is written again", () => existsSync("shop.json"));
await Promise.all([following.return(), watching.return()]);

// follow reads the files with a program's own walk.
db.walk = async () => ({ files: [{ path: "/shop/own", value: new Uint8Array(), rev: 1 }], rev: 1 });
const replaced = db.follow("/shop/**");
assert.equal(await next(replaced), "/shop/own");
await replaced.return();
delete db.walk;

const text = readFileSync("shop.json", "utf8");
const warnings = [];
console.warn = (line) => warnings.push(line);
await admin.delete("/ctl/user/web");
await until("the copy is deleted", () => mirror.problem instanceof Denied && !existsSync("shop.json"));
mirror.close();
assert.match(warnings.join("\n"), /^doozer: the mirror of \/shop\/\*\* is not live, .* the secret of this client is wrong.*$/);

// A refusal deletes only a copy of this cluster.
for (const mark of ["", "OTHER"]) {
  writeFileSync("shop.json", text.replace('"cluster":"', `"cluster":"${mark}`), { mode: 0o600 });
  await assert.rejects(db.mirror("/shop/**", { save: "shop.json", wait: 60_000 }), Denied);
  assert.equal(existsSync("shop.json"), mark !== "");
}
console.log("all is well");
