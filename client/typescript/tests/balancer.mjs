// Behind a load balancer, a client keeps the connections that work. See fakeBalancer in internal/test/ext/clients/balancer_test.go.
import dns from "node:dns";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const [, , url, ca] = process.argv;
const { lookup } = dns;
dns.lookup = (_, ...more) => lookup("127.0.0.1", ...more);

const db = new Client(url, { ca, timeout: 30_000 });
await db.get("/a");
let isAnswered = false;
const late = db.get("/late").then(() => (isAnswered = true));
for (; !isAnswered; await sleep(50)) await db.get("/a");
await late;

const refused = new Client(url, { ca, timeout: 30_000 });
refused.nodes.choice.lateness.noteLatency("read", 30_000); // so a slow machine causes no hedge
await Promise.all([refused.get("/pair"), refused.get("/pair")]);
await refused.get("/refused");
console.log("all is well");
