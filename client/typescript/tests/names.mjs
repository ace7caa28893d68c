// Reads while the name server fails. See internal/test/ext/clients/reconnect_test.go, which has the arguments.
import assert from "node:assert/strict";
import dns from "node:dns";
import { syncBuiltinESMExports } from "node:module";
import { Duplex } from "node:stream";
import tls from "node:tls";
import { Client, checkHTTP, Unavailable } from "doozer-client";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();
const [, , urls, ca] = process.argv;
const { lookup } = dns;
const hanging = [];
let answer;
dns.lookup = (host, options, done) => {
  if (answer === undefined) hanging.push(() => dns.lookup(host, options, done));
  else if (answer.startsWith("E")) process.nextTick(done, Object.assign(new Error(answer), { code: answer }));
  else lookup(answer, options, done);
};

/** Lets lookups return an address, fail with a code, or hang for undefined. */
async function answerWith(next) {
  answer = next;
  for (const resume of hanging.splice(0)) resume();
  await new Promise(setImmediate);
  skip(5000);
}

/** Expects that reads fail. A hedge that has lost can leave a connection, which serves one read without a lookup. */
async function assertFails(error) {
  db.timeout = 400;
  await assert.rejects(async () => {
    for (let reads = 0; reads < 12; reads++) await db.get("/any");
  }, error);
  db.timeout = 30_000;
}

const db = new Client(urls, { ca: ca || undefined });
const check = checkHTTP(urls.split(",")[0]);
await assertFails(/lookup .\.db\.test/);
await answerWith("127.0.0.1");
await db.get("/any");
if (!ca) await check.run(new AbortController().signal);

for (const outage of [undefined, "EAI_AGAIN"]) {
  await answerWith(outage);
  for (const path of ["/not-a", "/not-b"]) assert.equal((await db.get(path)).rev, 1);
  if (!ca) await check.run(new AbortController().signal);
}

await answerWith("ENOTFOUND");
await assertFails(/lookup .\.db\.test/);
await answerWith("::1"); // no node listens there
await assertFails(Unavailable);
await answerWith("127.0.0.1");
await db.get("/any");

// A proxy of fetch looks up the names. The wait for a lookup would take longer than this test may.
if (!ca) {
  await answerWith(undefined);
  const [direct, asked] = [fetch, []];
  globalThis.fetch = (url, init) => asked.push(url) && direct(url.replace(/.\.db\.test/, "127.0.0.1"), init);
  for (const list of [urls.split(",")[0], urls]) {
    await new Client(list, { timeout: 3_600_000 }).get("/any");
    assert.ok(list === urls || asked.length === 1, `an only address has got ${asked}`);
  }
}

// A node has a second for each step, and not for all three. The order of the timers decides, and not the speed of the machine.
tls.connect = () => {
  const later = (call) => setTimeout(call, 400);
  const socket = new Duplex({
    read: () => undefined,
    write: () => later(() => socket.push('HTTP/1.1 200 OK\r\nETag: "7"\r\nConnection: close\r\nContent-Length: 0\r\n\r\n')),
  });
  for (const name of ["setNoDelay", "setTimeout", "ref", "unref"]) socket[name] = () => socket;
  socket.on("connect", () => later(() => socket.emit("secureConnect")));
  later(() => socket.emit("connect"));
  return socket;
};
syncBuiltinESMExports();
if (ca) assert.equal((await new Client("https://127.0.0.1:1", { ca, timeout: 3000 }).get("/any")).rev, 7);
console.log("all is well");
