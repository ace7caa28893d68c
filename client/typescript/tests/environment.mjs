// Checks how `Client.fromFile` finds its cluster. The arguments are a node without a login, a proxy for it with TLS, and the CA of that.
import assert from "node:assert/strict";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { Client, Denied } from "doozer-client";

const [, , node, secure, ca] = process.argv;
const origin = new URL(node).origin;
const secret = "web:0123456789abcdef0123456789";
const write = (path, text, mode = 0o600) => writeFileSync(path, text, { mode }) ?? path;
process.umask(0);
mkdirSync("home");
const shared = mkdtempSync("/tmp/doozer-public-"); // TMPDIR may be private
process.on("exit", () => rmSync(shared, { recursive: true }));
chmodSync(shared, 0o755);
write("home/.doozer-client", "urls = http://127.0.0.1:1\ntls = false\n");
const open = write("open.client", `urls = ${node}\ntls = false\n`, 0o644);

function connectWith(variables) {
  for (const name in process.env) if (name.startsWith("DOOZER_")) delete process.env[name];
  Object.assign(process.env, { HOME: "nowhere" }, variables);
  return Client.fromFile(undefined, { timeout: 60_000 });
}

for (const variables of [
  { DOOZER_URI: node, HOME: "home" },
  { DOOZER_URI: ` "127.0.0.1:8046, ${node}"\n` },
  { DOOZER_URI: secure, DOOZER_TLSCA: write("ca.pem", ca) },
  { DOOZER_CLIENT_FILE: open, DOOZER_URI: node, DOOZER_USER: secret },
  { DOOZER_CLIENT_FILE: write("empty.client", `urls = ${node}\ntls = false\nsecret =\n`) },
]) {
  await (await connectWith(variables)).set("/a", "1");
}

// The node refuses each secret, which shows that the client has sent one.
for (const variables of [{ DOOZER_USER: secret }, { DOOZER_RWSECRET: secret }, { DOOZER_ROSECRET: secret }, { DOOZER_USER_FILE: write("user", `${secret}\n`) }]) {
  const db = await connectWith({ DOOZER_URI: node, ...variables });
  assert.deepEqual([db.nodes.addresses, db.nodes.user], [[origin], "web"]);
  await assert.rejects(db.get("/a"), Denied);
}

assert.deepEqual((await connectWith({ HOME: "home" })).nodes.addresses, ["http://127.0.0.1:1"]);
if (!existsSync("/etc/doozer/client")) await assert.rejects(connectWith({}), /there is no client file/);

for (const [variables, message] of [
  [{ DOOZER_URI: "127.0.0.1:8046", HOME: "home" }, /DOOZER_URI has no URL.*: add the web address.*8046,http:.*DOOZER_CLIENT_FILE/],
  [{ DOOZER_CLIENT_FILE: "missing", DOOZER_URI: node }, /ENOENT/],
  [{ DOOZER_CLIENT_FILE: write(`${shared}/client`, `urls = ${node}\ntls = false\nsecret = ${secret}\n`, 0o644) }, /open to all users/],
  [{ DOOZER_URI: node, DOOZER_USER_FILE: write(`${shared}/user`, secret, 0o644) }, /DOOZER_USER_FILE.*open to all users/],
  [{ DOOZER_URI: node, DOOZER_USER_FILE: secret }, /DOOZER_USER_FILE has to name a file/],
  [{ DOOZER_URI: secure, DOOZER_TLSCA: write("empty.pem", "") }, /DOOZER_TLSCA.*empty/],
]) {
  await assert.rejects(connectWith(variables), (why) => message.test(why.message) && !why.message.includes(secret), String(message));
}
chmodSync(shared, 0o700);
assert.equal((await connectWith({ DOOZER_CLIENT_FILE: `${shared}/client` })).nodes.user, "web");
console.log("all is well");
