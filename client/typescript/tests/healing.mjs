// Checks that mirrors, discoveries and registrations outlast denials. See internal/test/ext/clients/typescript_test.go for the arguments.
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { Client, Denied, put } from "doozer-client";
import { until } from "./fake_node.mjs";

Math.random = () => 0.05; // for short pauses between attempts
console.warn = () => undefined;
const [url, adminSecret, oldSecret, oldLine, newSecret, newLine] = process.argv.slice(2);
const admin = new Client(url, { secret: adminSecret, timeout: 60_000 });
const allowed = "read /config/**\nwrite /services/**";
const setUser = (line, rules) => admin.set("/ctl/user/web", `${line}\n${rules}`);
const saveLogin = (secret) => writeFileSync("web.client", `urls = ${url}\nsecret = web:${secret}\ntls = false\n`, { mode: 0o600 });
const isListed = async (name) => (await admin.walk(`/services/web/${name}`)).files.length > 0;
const denial = (message) => (why) => why instanceof Denied && message.test(why.message);

await until("the cluster has users", async () => /^[1-9]/.test((await admin.walk("/ctl/format")).files[0]?.text ?? ""));
await admin.commit(put("/ctl/lease", "600s"), put("/config/greeting", "one"));
await setUser(oldLine, allowed);
saveLogin(oldSecret);
const db = await Client.fromFile("web.client", { timeout: 60_000 });
let isHealthy = true;
const listed = await db.register("web", "a", "a:1", { run: async () => isHealthy, interval: 50, failures: 1 });
const config = await db.mirror("/config/**", { save: "copy", wait: 60_000, check: ({ files }) => files.get("/config/greeting").text });
const peers = await db.discover("web");
const changes = config.changes();

async function checkLive(text) {
  await admin.set("/config/greeting", text);
  assert.equal((await changes.next()).value[0].now.text, text);
  await until("all is live", () => !config.problem && existsSync("copy") && !peers.problem && peers.active.length === 1 && !listed.problem);
  assert.deepEqual([config.get("/config/greeting").text, listed.state, await isListed("a")], [text, "alive", true]);
}
await checkLive("two");

// While the client file is late, the program keeps its files in memory.
await setUser(newLine, allowed);
await until("the login is refused", () => config.problem instanceof Denied && peers.problem instanceof Denied && !existsSync("copy"));
assert.deepEqual([config.get("/config/greeting").text, peers.pick().name], ["two", "a"]);
await assert.rejects(db.get("/config/greeting"), denial(/^permission denied; the secret of the user web is wrong, or has been removed \(\/config\/greeting\)$/));
saveLogin(newSecret);
await checkLive("three");

// While a rule forbids the files, only the value of the check stays.
await setUser(newLine, "write /other/**");
await until("the files are forbidden", () => config.problem instanceof Denied && peers.problem instanceof Denied && !existsSync("copy"));
for (const read of [() => config.get("/config/greeting"), () => config.view, () => peers.active, () => peers.pick()]) assert.throws(read, Denied);
await assert.rejects(config.wait(Number.MAX_SAFE_INTEGER), denial(/the user web .*\(\/config\/\*\*\)$/));
assert.equal(config.value, "three");
await assert.rejects(db.commit(put("/a", ""), put("/b", "")), denial(/the user web .*\(\/a(, \/b)?\)$/));
await assert.rejects(db.set("/config/greeting", "", { rev: 7 }), denial(/the user web .*\(\/config\/greeting\)$/));

// A server that may not write is not listed while it is unhealthy. One in the background waits for its permission.
isHealthy = false;
await until("the server is not listed", async () => !(await isListed("a")));
const late = await db.register("/services/late", "b", "b:1", undefined, { background: true });
await until("the registration is refused", () => late.problem instanceof Denied);
assert.deepEqual([listed.state, late.state], ["in doubt", "in doubt"]);
isHealthy = true;
await setUser(newLine, allowed);
await checkLive("four");
await until("the late server is listed", () => late.state === "alive" && !late.problem);

await Promise.all([db.close(), admin.close()]);
console.log("all is well");
