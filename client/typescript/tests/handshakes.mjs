// Writes to nodes whose handshakes are late. See internal/test/ext/clients/reconnect_test.go, which has the arguments.
import assert from "node:assert/strict";
import dns from "node:dns";
import { Client, Unavailable } from "doozer-client";
import { ignoreStalls, skip } from "./stalls.mjs";

ignoreStalls();
const [, , urls, ca, release] = process.argv;
const { lookup } = dns;
dns.lookup = (_, ...more) => lookup("127.0.0.1", ...more);

const db = new Client(urls, { ca, timeout: 600 });
await db.nodes.choice.prepare(Infinity); // so the survey does not need a connection at the same time as a write
for (let i = 0; i < 3; i++) await assert.rejects(db.set("/a", "x"), Unavailable);
await new Client(release, { timeout: 60_000 }).get("/a");
db.timeout = 60_000;
await db.set("/a", "x");
skip(5000);
await db.set("/a", "x");
console.log("all is well");
