// Checks client certificates. See internal/test/ext/clients/certificate_test.go, which has the arguments.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { inspect } from "node:util";
import { Client, Unavailable } from "doozer-client";

const [url, ca, cert, key, expiredCert, expiredKey] = process.argv.slice(2);
const askOnce = (db) => db.ask("GET", "/v1/files/a", {}, { node: 0, timeout: 60_000 }).then((answer) => answer.text());

// Mistakes are named, and no text shows the key.
const warnings = [];
console.warn = (text) => warnings.push(text);
for (const [address, options, cause] of [
  [url, { cert }, /key is missing or not PEM/],
  [url, { key }, /cert is missing or not PEM/],
  [url, { key: 7 }, /cert is missing or not PEM/],
  [url, { cert: "client.pem", key: "client.key" }, /cert is missing or not PEM/],
  [url.replace("https:", "http:"), { cert, key }, /begins with http:/],
]) {
  const isNamed = (why) => why instanceof TypeError && cause.test(why.message) && ![cert, key].some((pem) => why.message.includes(pem.split("\n")[1]));
  assert.throws(() => new Client(address, options), isNamed);
}
const otherKey = generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" });
for (const urls of [url, [url, url.replace("localhost", "127.0.0.1")]]) {
  for (const call of [askOnce, (db) => db.get("/a"), (db) => db.set("/a", ""), (db) => db.session(), (db) => db.mirror("/*"), (db) => db.register("/s", "a", "b:1")]) {
    await assert.rejects(call(new Client(urls, { ca, cert, key: otherKey })), { name: "TypeError", message: /not that of cert/ });
  }
}
await assert.rejects(askOnce(new Client(url, { ca })), Unavailable);

for (const isTraced of [false, true]) {
  if (isTraced) subscribe("http.client.request.start", () => undefined);
  const db = new Client(url, { ca, cert, key: Buffer.from(key) });
  assert.equal(await askOnce(db), "client");
  assert.ok(!inspect(db, { depth: Infinity }).includes(key.split("\n")[1]));

  // The certificate stays when a client file gets other CAs.
  const saveFile = (cas) => writeFileSync("app.client", `urls = ${url}\nsecret = any\n${cas}`, { mode: 0o600 });
  saveFile(cert);
  const follower = await Client.fromFile("app.client", { cert, key });
  saveFile(ca);
  await assert.rejects(askOnce(follower), Unavailable);
  assert.equal(await askOnce(follower), "client");

  // A client follows the files in the variables, and takes a certificate only with its key. One in the code stays.
  for (const name of Object.keys(process.env)) if (name.startsWith("DOOZER")) delete process.env[name];
  Object.assign(process.env, { DOOZER_URI: url, DOOZER_TLSCA: "ca.pem", DOOZER_TLSCERT: "client.pem", DOOZER_TLSKEY: "client.key" });
  writeFileSync("ca.pem", ca);
  writeFileSync("client.pem", expiredCert);
  writeFileSync("client.key", expiredKey, { mode: 0o600 });
  const [renewed, fixed] = [await Client.fromFile(), await Client.fromFile(undefined, { cert: expiredCert, key: expiredKey })];
  for (const [path, text] of [["client.pem", cert], ["client.key", ""], ["client.key", key]]) {
    await assert.rejects(askOnce(renewed), Unavailable);
    writeFileSync(path, text);
  }
  for (const each of [renewed, fixed, fixed]) await assert.rejects(askOnce(each), Unavailable);
  assert.equal(await askOnce(renewed), "client");
  assert.ok(!inspect(renewed, { depth: Infinity }).includes(key.split("\n")[1]));
}
assert.deepEqual(warnings, []);
console.log("all is well");
