// Checks the table of HTTP with each transport. See internal/test/ext/clients/http_test.go, which has the arguments.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { readFileSync } from "node:fs";
import process from "node:process";
import { Client, Unavailable } from "doozer-client";

const [table, secure, ca, plain] = process.argv.slice(2);
const { answers, requests } = JSON.parse(readFileSync(table, "utf8"));
let sent = 0;

/** Returns the answer to one attempt. */
async function ask(transport, method, path, more) {
  const db = ["default", "fetch"].includes(transport) ? new Client(plain, { timeout: 60_000 }) : new Client(secure, { ca, timeout: 60_000 });
  const afresh = transport === "default"; // This makes a new client open its own connection.
  return db.ask(method, path, {}, { node: 0, afresh, ...more }).finally(() => db.close());
}

for (const transport of ["own", "default", "fetch", "node:https"]) {
  if (transport === "fetch") subscribe("undici:request:create", () => undefined);
  if (transport === "node:https") subscribe("http.client.request.start", () => undefined);

  for (const { name, method = "PUT", headers, sent: wanted, error } of requests) {
    if (error) {
      await assert.rejects(ask(transport, method, "/v1/files/echo", { headers, body: "20", node: undefined }), { name: "TypeError", message: new RegExp(error) }, name);
      continue;
    }
    const told = await (await ask(transport, method, "/echo", { headers, body: "20" })).json();
    assert.deepEqual([told.body, told.count], ["20", ++sent], name);
    for (const header of Object.keys(wanted)) assert.equal(told[header] ?? null, wanted[header], `${transport}: ${name}`);
  }
  assert.equal((await (await ask(transport, "GET", "/echo")).json()).count, ++sent);

  for (const [row, { name, method = "GET", headers, value, error }] of answers.entries()) {
    const result = await ask(transport, method, `/v1/files/${row}`, { headers }).then((answer) => answer.text(), (why) => why);
    const isExact = error ? result instanceof Unavailable && new RegExp(error).test(result.message) : result === value;
    const isSafe = result instanceof Unavailable || result === (value ?? "hello");
    assert.ok(transport === "own" || row === 0 ? isExact : isSafe, `${transport}: ${name}: ${result}`);
  }
}

// With `fetch`, a proxy may compress a walk.
globalThis.fetch = async (_, { headers }) => Response.json({ rev: 7, files: [{ path: "/a", rev: 7, text: headers["Accept-Encoding"] }] }, { headers: { "Content-Encoding": "gzip" } });
assert.equal((await (await new Client(plain).ask("GET", "/v1/walk", { glob: "/a" }, { node: 0 })).json()).files[0].text, "gzip");

// A browser has decoded any coding, also if its page has a `process`.
const decoded = new Client(plain, { timeout: 60_000 });
const canned = () => new Response("hello", { headers: { ETag: '"7"', "Content-Encoding": "zstd", "Doozer-Node": "n" } });
const answersInPage = Array.from({ length: 4 }, canned);
globalThis.fetch = async () => answersInPage.pop();
const read = async () => (await decoded.ask("GET", "/v1/files/a", {}, { node: 0 })).text();
await assert.rejects(read(), /Content-Encoding zstd/);
for (const page of [{ process: { env: {} } }, { process, document: {} }]) {
  Object.assign(globalThis, page);
  assert.equal(await read().finally(() => Object.assign(globalThis, { process })), "hello");
}
console.log("all is well");
process.exit(); // `fetch` keeps connections
