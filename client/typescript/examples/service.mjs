// A web service with live settings, which also starts while the cluster is down: node service.mjs http://localhost:8080 3000
import { once } from "node:events";
import { createServer } from "node:http";
import { Client, Denied, Unavailable } from "doozer-client";

const [urls = "http://localhost:8080", port = "3000"] = process.argv.slice(2);
const db = new Client(urls, process.env.DOOZER_USER ? { secret: process.env.DOOZER_USER } : {});

/** @type {<T>(open: () => Promise<T>) => Promise<T>} */
const patiently = async (open) => {
  for (;;) {
    try {
      return await open();
    } catch (why) {
      if (!(why instanceof Unavailable)) throw why;
      console.log("waiting for the cluster:", why.message); // only the first start has no saved copy
    }
  }
};

/** @param {import("doozer-client").View} view */
const parse = ({ files }) => ({ greeting: files.get("/config/greeting")?.text ?? "hello" });
const config = await patiently(() => db.mirror("/config/**", { save: "config.copy.json", check: parse }));
const peers = await patiently(() => db.discover("web", { save: "web.copy.json" }));
if (config.problem) console.log(config.problem.message); // it has started with the copy

function findPeers() {
  try {
    return peers.active.map(({ address }) => address);
  } catch (why) {
    if (why instanceof Denied) return []; // a rule forbids the list
    throw why;
  }
}

const server = createServer((_, response) => {
  response.end(JSON.stringify({ ...config.value, ageOfSettings: config.age, peers: findPeers() })); // from memory
}).listen(Number(port), "127.0.0.1");
await once(server, "listening");

const listed = await db.register("web", port, `127.0.0.1:${port}`, undefined, { background: true });

process.once("SIGTERM", async () => {
  await listed.drain(2000); // callers stop sending requests
  server.close(() => db.close());
});
for await (const changes of config.changes()) console.log("changed:", changes.map(({ path }) => path).join(" "));
