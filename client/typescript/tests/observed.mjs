// Checks that mocks and tracers see the requests of a client with a CA. See internal/test/ext/clients/observed_test.go.
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { EventEmitter } from "node:events";
import https from "node:https";
import { Client, checkHTTP, Unavailable } from "doozer-client";
import { ignoreStalls } from "./stalls.mjs";

ignoreStalls();
const [url, ca] = process.argv.slice(2);
const connect = () => new Client(url, { ca, timeout: 600_000 });
const { request } = https;

/** Replaces `https.request`, as mocks do. */
function install(wrapper) {
  https.request = wrapper;
}

// A wrapper can change requests, whether it comes before or after a client's first call.
const reroute = (target, options) => request(target.replace("/files/a", "/files/b"), options);
for (const wrapper of [reroute, new Proxy(request, { apply: (_, __, args) => reroute(...args) })]) {
  const early = connect();
  assert.equal((await early.get("/a")).text, "/v1/files/a");
  install(wrapper);
  for (const db of [early, connect()]) {
    assert.equal((await db.get("/a")).text, "/v1/files/b");
    assert.equal(await (await db.ask("POST", "/echo", {}, { body: "ä".repeat(50_000), stream: true })).text(), `/echo${"ä".repeat(50_000)}`);

    const stop = new AbortController();
    const endless = await db.ask("GET", "/endless", {}, { stream: true, signal: stop.signal });
    stop.abort(new Error("enough"));
    await assert.rejects(endless.text(), /enough/);
  }
  install(request);
}

// A call ends if the runtime closes its request without an error, as Deno does after an alert of TLS, or reports nothing at all.
for (const [event, timeout] of [["close", 600_000], ["nothing", 50]]) {
  install(() => {
    const mute = Object.assign(new EventEmitter(), { end: () => mute.emit(event), destroy: () => undefined });
    return mute;
  });
  await assert.rejects(connect().ask("GET", "/a", {}, { node: 0, timeout }), Unavailable);
  install(request);
}

// An abort ends a stream although the runtime has reported "close" for its request, as Bun 1.3 does.
{
  let sent;
  install((...given) => {
    sent = request(...given);
    return sent;
  });
  const stop = new AbortController();
  const endless = await connect().ask("GET", "/endless", {}, { stream: true, node: 0, signal: stop.signal });
  sent.emit("close");
  stop.abort();
  assert.ok(sent.destroyed);
  await assert.rejects(endless.text());
  install(request);
}

// A tracer can subscribe at any time. The requests still share a connection.
const db = connect();
await db.get("/a");
const sockets = [];
const note = ({ response }) => sockets.push(response.socket);
subscribe("http.client.response.finish", note);
for (let i = 0; i < 3; i++) await db.ask("GET", "/a", {}, { node: 0 });
unsubscribe("http.client.response.finish", note);
assert.deepEqual([sockets.length, new Set(sockets).size], [3, 1]);

// A Proxy around a client sees its calls by their names.
const calls = [];
const trace = (target, name) => (typeof target[name] === "function" && calls.push(`${name}`) ? target[name].bind(traced) : target[name]);
const traced = new Proxy(connect(), { get: trace });
await traced.get("/a");
assert.deepEqual([...new Set(calls)], ["get", "ask"]);

// A health check takes the shortest stub of `fetch`.
globalThis.fetch = async () => ({ ok: true });
await checkHTTP(url).run(new AbortController().signal);
console.log("all is well");
