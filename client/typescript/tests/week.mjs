// The TypeScript service of TestOrdinaryWeek, which describes it: node week.mjs NAME ADDRESS ELECTION...
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Denied, NoInstance, put, Unavailable } from "doozer-client";

const [name, address, ...elections] = process.argv.slice(2);
const db = await Client.fromFile();

async function patiently(open) {
  for (;;) {
    try {
      return await open();
    } catch (why) {
      if (!(why instanceof Unavailable)) throw why;
      console.error("waiting for the cluster:", why.message);
    }
  }
}

const parse = ({ files }) => ({ greeting: files.get("/config/shop/greeting")?.text ?? "hello" });
const config = await patiently(() => db.mirror("/config/shop/**", { save: "config.copy", check: parse }));
const shops = await patiently(() => db.discover("shop", { save: "shops.copy" }));

const [host, port] = address.split(":");
const server = createServer((_, response) => {
  const answer = { ...config.value, stale: Boolean(config.problem || shops.problem) };
  try {
    answer.servers = shops.active.map((instance) => instance.name);
    answer.picked = shops.pick().address;
  } catch (why) {
    if (why instanceof Denied) answer.denied = true;
    else if (!(why instanceof NoInstance)) throw why;
  }
  response.end(JSON.stringify(answer));
}).listen(Number(port), host);
await once(server, "listening");
await db.register("shop", name, address, undefined, { background: true });

async function work(election, { check, signal, token }) {
  const act = `${election} ${name} ${token}`;
  console.log(act);
  if (election !== name) return;
  await db.commit(check, put(`/shop/worked/${name}`, String(token)), { signal });
  for (;;) {
    await sleep(50, undefined, { signal });
    console.log(act);
  }
}

await Promise.race(elections.map((election) => db.lead(`/shop/leaders/${election}`, (leadership) => work(election, leadership), { value: name })));
throw new Error("an election loop has returned");
