// Checks HTTP on the client's own connections, and the order of their handshakes. The sockets are in memory.
// The argument is the table of HTTP.
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { readFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { setImmediate as nextTurn } from "node:timers/promises";
import tls from "node:tls";
import { Client, OutcomeUnknown, put, Unavailable } from "doozer-client";
import { until } from "./fake_node.mjs";
import { ignoreStalls } from "./stalls.mjs";

ignoreStalls();
const head = 'HTTP/1.1 200 OK\r\nETag: "7"\r\n';
const chunked = `${head}Transfer-Encoding: chunked\r\n\r\n`;
const hello = `${head}Content-Length: 5\r\n\r\nhello`;
let [sockets, answer, holdsHandshakes] = [[], [], false]; // `answer` has pieces; null ends the connection

/** A connection that answers each request with `answer`. */
class FakeSocket extends EventEmitter {
  writable = true;
  sent = "";
  setNoDelay = () => undefined;
  setKeepAlive = () => undefined;
  setTimeout = (ms) => (this.idleLimit = ms);
  ref = () => (this.keepsProgram = true);
  unref = () => (this.keepsProgram = false);
  pause = () => (this.isPaused = true);
  resume = () => (this.isPaused = false);
  destroy = () => (this.writable = false);

  /** Notes a piece of a request. */
  write(piece) {
    const text = Buffer.from(piece).toString();
    this.sent += text;
    if (text.includes(" HTTP/1.1\r\n")) setImmediate(() => this.receive(...answer));
  }

  /** Passes pieces to the client. */
  receive(...pieces) {
    for (const piece of pieces) this.emit(...(piece === null ? ["end"] : ["data", Buffer.from(piece, "latin1")]));
  }
}

tls.createSecureContext = () => ({});
tls.connect = () => {
  const socket = new FakeSocket();
  sockets.push(socket);
  queueMicrotask(() => socket.emit("connect") && !holdsHandshakes && socket.emit("secureConnect"));
  return socket;
};
syncBuiltinESMExports();

/** Returns a client with one idle connection, and sets the next answers. */
async function connect(...pieces) {
  [sockets, answer, holdsHandshakes] = [[], [hello], false];
  const client = new Client("https://127.0.0.1:1", { ca: "any", timeout: 600_000 });
  await client.get("/a");
  [answer, sockets[0].sent] = [pieces, ""];
  return client;
}

// Each answer of the table has its result, in pieces of any size. Only a clean end leaves the connection open.
const { answers } = JSON.parse(readFileSync(process.argv[2], "utf8"));
const hinted = { answer: `${head}Keep-Alive: timeout=1\r\nContent-Length: 5\r\n\r\nhello`, value: "hello", reusable: false };
for (const { name, answer: text, ends, method = "GET", headers, value, reusable, error } of [...answers, hinted]) {
  for (const pieces of [[...text], ...Array.from(text, (_, at) => [text.slice(0, at), text.slice(at)])]) {
    const call = (await connect(...pieces, ...(ends ? [null] : []))).ask(method, "/v1/files/a", {}, { node: 0, headers });
    if (error) await assert.rejects(call, (why) => why instanceof Unavailable && new RegExp(error).test(why.message), name);
    else assert.deepEqual([await (await call).text(), (await call).headers.get("ETag"), sockets[0].writable], [value, '"7"', reusable], name);
  }
}

// A value has a buffer of its own. A write with a broken answer has no result, and ends its connection.
assert.equal((await (await connect(hello)).get("/a")).value.buffer.byteLength, 5);
for (const [cause, ...pieces] of [
  ...[hello, `${chunked}1\r\nx\r\n0\r\n`].flatMap((text) => Array.from(text, (_, at) => [/hang up/, text.slice(0, at), null])),
  [/more than/, head, "x".repeat(70_000)],
  ...answers.filter(({ error }) => /^(invalid|not HTTP)/.test(error)).map((broken) => [new RegExp(broken.error), broken.answer]),
]) {
  await assert.rejects((await connect(...pieces)).set("/a", "x"), (why) => why instanceof OutcomeUnknown && cause.test(why.message));
  assert.deepEqual([sockets.length, sockets[0].writable], [1, false]);
}

// A request counts bytes, and no text of a program ends a line. The program gets a real Response.
let db;
for (const body of ["ä", "ä".repeat(20_000)]) {
  db = await connect(hello);
  const response = await db.ask("put", "/a b", { q: "x&y=\r\n" }, { body, headers: { "content-length": "1", host: "db" } });
  assert.equal(sockets[0].sent, `PUT /a%20b?q=x%26y%3D%0D%0A HTTP/1.1\r\nContent-Length: ${2 * body.length}\r\nAccept-Encoding: identity\r\nhost: db\r\n\r\n${body}`);
  assert.deepEqual([response instanceof Response, response.headers.get("etag"), await response.text()], [true, '"7"', "hello"]);
}
db = await connect(`${head}Keep-Alive: timeout=5\r\nContent-Length: 5\r\n\r\n`);
await assert.rejects(db.ask("GET", "/a", {}, { node: 0, headers: { A: "x\r\nB: y" } }), /"A" has a character/);
await assert.rejects(db.ask("GET /b", "/a", {}, { node: 0 }), /not a method/);
assert.equal(sockets[0].sent, "");

// HEAD has no body. An idle connection lets the program end, and ends before a proxy ends it.
await db.ask("HEAD", "/a");
assert.deepEqual([sockets[0].keepsProgram, sockets[0].idleLimit, sockets[0].writable], [false, 4000, true]);
sockets[0].emit("timeout");
assert.ok(!sockets[0].writable);

// A stream has its own connection, which waits for the reader.
db = await connect(`${head}\r\n`, ...Array(4).fill("x".repeat(100_000)));
const reader = (await db.ask("GET", "/a", {}, { stream: true })).body.getReader();
assert.ok(sockets[1].isPaused);
for (let i = 0; i < 4; i++) assert.equal((await reader.read()).value.length, 100_000);
await until("the stream continues", () => !sockets[1].isPaused);
await reader.cancel();
assert.deepEqual([sockets[0].writable, sockets[1].writable], [true, false]);

// The work for an event grows with its size, and not with the square.
const [{ split }, parts] = [String.prototype, Array(100).fill("x".repeat(1000))];
let searched = 0;
String.prototype.split = function (...args) {
  searched += this.length;
  return split.apply(this, args);
};
db = await connect(`${head}Content-Type: text/event-stream\r\n\r\n`, "data: ", ...parts, "\n\n");
const events = await db.nodes.open({ path: "/v1/watch", timeout: db.timeout, repeatable: true }, Infinity);
assert.ok((await events.next()).get("data") === parts.join("") && searched < 200_000, `${searched} characters`);
events.close();
String.prototype.split = split;

// A stream in another coding is refused.
db = await connect(`${head}Content-Type: text/event-stream\r\nContent-Encoding: own\r\n\r\nid: 7\n\n`);
await assert.rejects(db.nodes.open({ path: "/v1/watch", timeout: db.timeout, repeatable: true, node: 0 }, Infinity), /Content-Encoding own/);

// No call is late from here on, even on a slow machine.
let now = performance.now();
performance.now = () => now;

// A renewal dials at once, and takes the first free connection. Calls dial in turn, and in a busy thread after other handshakes.
db = await connect();
holdsHandshakes = true;
const calls = Array.from({ length: 17 }, () => db.get("/a"));
assert.equal(sockets.length, 2);
calls.push(db.ask("PUT", "/v1/sessions/s"));
assert.equal(sockets.length, 3);
sockets[0].receive(hello);
assert.match(sockets[0].sent, /PUT \/v1\/sessions\/s /);
now += 30;
await nextTurn();
assert.equal(sockets.length, 3);
await nextTurn();
assert.equal(sockets.length, 4);
[answer, holdsHandshakes] = [[hello], false];
sockets[0].receive(hello);
for (const socket of sockets) socket.emit("secureConnect");
await Promise.all(calls);
assert.ok(sockets.length < 10, `${sockets.length} handshakes`);
assert.equal(sockets.filter(({ sent }) => sent.includes("PUT")).length, 1);

// Only a hedge that the lease demands takes a connection from the calls.
for (const isEarly of [true, false]) {
  db = await connect();
  holdsHandshakes = true;
  const [call, hedge] = [db.get("/a"), db.ask("PUT", "/v1/sessions/s", {}, { node: 0, afresh: true, isEarly })];
  answer = [hello];
  await call;
  assert.equal(sockets[0].sent.includes("PUT"), !isEarly);
  sockets[1].emit("secureConnect");
  await hedge;
}

// A call that succeeds at once builds none of the costly objects. A program's own `ask` still sees it.
db = await connect(`${head}Content-Length: 9\r\n\r\n{"rev":7}`);
const costly = { AbortController, Headers, ReadableStream, Response, URL };
for (const name of Object.keys(costly)) globalThis[name] = undefined;
assert.deepEqual([(await db.get("/a")).rev, await db.set("/a", "x"), await db.commit(put("/a", "x"))], [7, 7, 7]);
Object.assign(globalThis, costly);
db.ask = async () => new Response('{"rev":8,"files":[]}');
assert.deepEqual([await db.set("/a", "x"), (await db.walk()).rev], [8, 8]);
console.log("all is well");
