// A web service with live settings, which also starts while the cluster is down: node service.mjs http://localhost:8080 3000
import { once } from "node:events";
import { createServer } from "node:http";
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

const listed = await db.register("/services/web", port, `127.0.0.1:${port}`, undefined, { background: true });

process.once("SIGTERM", async () => {
  await listed.drain(2000); // callers stop sending requests
  server.close(() => config.close());
});
try {
  for await (const changes of config.changes()) console.log("changed:", changes.map(({ path }) => path).join(" "));
} finally {
  server.close(); // even if the mirror has failed, as when its user is removed
  await listed.close();
}
