// Checks when a client without a CA uses `fetch`, and that it reads through proxies that change answers. The argument is the URL of a node.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import http from "node:http";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import zlib from "node:zlib";
import { Client, Unavailable } from "doozer-client";

const url = process.argv[2];
const values = { "/empty": "", "/long": Array.from({ length: 3000 }, (_, line) => line).join("\n") };
for (const [path, value] of Object.entries(values)) await new Client(url).set(path, value);

// Short-lived clients share their connections. The server refuses requests without a User-Agent, as a web firewall does.
const sockets = new Set();
const firewall = http.createServer(({ socket, headers }, response) => {
  sockets.add(socket);
  response.statusCode = headers["user-agent"] ? 200 : 403;
  response.setHeader("Content-Type", "application/json");
  response.end(JSON.stringify({ lease_ms: 6000, transport: "sec-fetch-mode" in headers ? "fetch" : "own" }));
});
await once(firewall.listen(0, "127.0.0.1"), "listening");
const connect = () => new Client(`http://127.0.0.1:${firewall.address().port}`, { timeout: 60_000 });
const askTransport = async (client, method = "GET", path = "/a") => (await (await client.ask(method, path, {}, { node: 0 })).json()).transport;
for (let i = 0; i < 50; i++) await askTransport(connect()).then(() => sleep(0)); // `fetch` frees a connection in its next turn.
assert.ok(sockets.size < 10, `50 clients have opened ${sockets.size} connections`);

// A client that has sent many requests still passes its connection on.
sockets.clear();
for (let clients = 0; clients < 4; clients++) for (let db = connect(), i = 0; i < 110; i++) assert.equal(await askTransport(db), "own");
assert.equal(sockets.size, 1);

const holder = connect();
assert.deepEqual([await askTransport(holder, "POST", "/v1/sessions"), await askTransport(holder)], ["own", "own"]);

// The proxy removes the length. It compresses with `coding`, or else ends the answer with the connection. It forwards `share` of the body.
const encoders = { gzip: zlib.gzipSync, deflate: zlib.deflateSync, br: zlib.brotliCompressSync };
let [coding, share, cameByFetch] = ["gzip", 1, false];
const proxy = http.createServer(async (request, response) => {
  cameByFetch = "sec-fetch-mode" in request.headers;
  const [answer] = await once(http.get(new URL(request.url, url), { headers: request.headers }), "response");
  const { "content-length": _, ...headers } = answer.headers;
  if (headers["content-type"]?.startsWith("text/event-stream")) {
    answer.pipe(zlib.createGzip({ flush: zlib.constants.Z_SYNC_FLUSH })).pipe(response.writeHead(200, { ...headers, "content-encoding": "gzip" }));
    return;
  }
  const body = (encoders[coding] ?? Buffer.from)(await buffer(answer));
  if (!coding) response.removeHeader("transfer-encoding");
  response.writeHead(answer.statusCode, { ...headers, ...(coding ? { "content-encoding": coding } : { connection: "close" }) });
  response.end(body.subarray(0, body.length * share));
});
await once(proxy.listen(0, "127.0.0.1"), "listening");
const db = new Client(`http://127.0.0.1:${proxy.address().port}`, { timeout: 60_000 });
const read = async (path) => (await db.ask("GET", `/v1/files${path}`, {}, { node: 0 })).text();

async function usesFetch() {
  await read("/empty");
  return cameByFetch;
}

// Each customization of `fetch` takes effect, also after the client's first call.
await db.ask("GET", "/v1/files/empty", {}, { node: 0, afresh: true });
assert.equal(await usesFetch(), false);
const [{ fetch }, key] = [globalThis, Object.getOwnPropertySymbols(globalThis).find((symbol) => globalThis[symbol]?.constructor.name === "Agent")];
const Agent = globalThis[key].constructor;
for (const [name, owner, property, value] of [
  ["a wrapper", globalThis, "fetch", (...request) => fetch(...request)],
  ["a Proxy", globalThis, "fetch", new Proxy(fetch, {})],
  ["another context", globalThis, "fetch", runInNewContext("(...request) => require('internal/deps/undici/undici').fetch(...request)", { require: () => ({ fetch }) })],
  ["another dispatcher", globalThis, key, new (class ProxyAgent extends Agent {})()],
  ["TLS settings", globalThis, key, new Agent({ connect: { ca: "" } })],
  ["an interceptor", globalThis, key, Object.assign(new Agent(), { dispatch: Agent.prototype.dispatch.bind(new Agent()) })],
  ["no verification", process.env, "NODE_TLS_REJECT_UNAUTHORIZED", "0"],
]) {
  const before = owner[property];
  owner[property] = value;
  assert.equal(await usesFetch(), true, name);
  owner[property] = before;
  assert.equal(await usesFetch(), false, name);
}

// A whole value passes the proxy, and a cut value never does.
const trace = () => undefined;
for (const isTraced of [false, true]) {
  if (isTraced) subscribe("undici:request:create", trace);
  for (coding of [...Object.keys(encoders), ...(isTraced ? [""] : [])]) {
    for (share of [0, 0.5]) await assert.rejects(read("/long"), Unavailable, `${coding} ${share}`);
    share = 1;
    for (const [path, value] of Object.entries(values)) assert.equal(await read(path), value, coding);
    assert.equal((await db.walk("/long")).files[0].text, values["/long"]);
    assert.equal(cameByFetch, isTraced);
  }
}
unsubscribe("undici:request:create", trace);

// A compressed stream delivers its events before it ends.
const stream = await db.nodes.open({ path: "/v1/watch", query: { glob: "/long" }, timeout: 60_000, repeatable: true }, 60_000);
assert.ok(await stream.next());
stream.close();
assert.equal(await stream.next(), undefined);
console.log("all is well");
process.exit(); // The proxy still has connections.
