// Checks requests by `fetch` through a proxy that offers HTTP/2. See TestTypeScriptBehindHTTP2Proxy, which has the argument.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { Client, checkHTTP } from "doozer-client";

const url = process.argv[2];
const connect = () => new Client(url, { timeout: 60_000 });
const protocolOf = async (db, method, path) => (await db.ask(method, path, {}, { node: 0 })).headers.get("Asked-Over");
assert.equal((await fetch(`${url}/only-http1`)).status, 505);

// Health checks, and the calls and renewals of a traced program, stay at HTTP/1.1.
await checkHTTP(`${url}/only-http1`).run(AbortSignal.timeout(60_000));
let traced = 0;
subscribe("undici:request:create", () => traced++);
const db = connect();
await db.set("/a", "1");
const { name } = await db.session();
assert.equal(await protocolOf(db, "GET", "/v1/files/a"), "HTTP/1.1");
assert.equal(await protocolOf(db, "PUT", `/v1/sessions/${name}`), "HTTP/1.1");
assert.ok(traced >= 4);
await db.close();

// A replaced `fetch` chooses HTTP/2, and the calls work.
const builtIn = fetch;
globalThis.fetch = (...request) => builtIn(...request);
const wrapped = connect();
assert.equal(await protocolOf(wrapped, "GET", "/v1/files/a"), "HTTP/2.0");
const long = "x".repeat(100_000);
const mirror = await wrapped.mirror("/*");
await mirror.wait(await wrapped.set("/b", long));
assert.equal((await wrapped.get("/b")).text, long);
assert.deepEqual((await wrapped.walk("/*")).files.map(({ text }) => text), ["1", long]);
await (await (await wrapped.session()).lock("/job")).release();
await checkHTTP(`${url}/livez`).run(AbortSignal.timeout(60_000));
await wrapped.close();
console.log("all is well");
