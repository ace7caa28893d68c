// A web service with live settings, which also starts while the cluster is down: node service.mjs http://localhost:8080 3000
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const [urls = "http://localhost:8080", port = "3000"] = process.argv.slice(2);
const db = new Client(urls, process.env.DOOZER_USER ? { secret: process.env.DOOZER_USER } : {});

const config = await db.mirror("/config/**", { save: "config.copy.json" });
if (config.problem) console.log(config.problem.message); // it has started with the copy

const server = createServer((_, response) => {
  const greeting = config.get("/config/greeting")?.text ?? "hello"; // from memory
  response.end(JSON.stringify({ greeting, ageOfSettings: config.age }));
}).listen(Number(port), "127.0.0.1");
await once(server, "listening");

// Registering needs the cluster, so it must not delay the start. Once it has succeeded, it outlasts outages.
const listed = (async () => {
  for (; server.listening; await sleep(1000)) {
    const registration = await db.register("/services/web", port, `127.0.0.1:${port}`).catch((why) => console.log(why.message));
    if (registration) return registration;
  }
  return undefined;
})();

process.once("SIGTERM", () => config.close());
try {
  for await (const changes of config.changes()) console.log("changed:", changes.map(({ path }) => path).join(" "));
} finally {
  server.close(); // also if the mirror has failed, as when its user is removed
  await (await listed)?.close();
}
