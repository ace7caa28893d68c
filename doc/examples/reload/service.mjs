// Serves the greeting of the configuration guide at the port in its argument, and follows each change.
import { createServer } from "node:http";
import { Client } from "doozer-client";

/**
 * Returns the settings, or throws if they are invalid.
 * @param {import("doozer-client").View} view
 */
function parse(view) {
  const settings = JSON.parse(view.files.get("/prod/shop/app.json")?.text ?? "{}");
  if (typeof settings.greeting !== "string") throw new Error("greeting has to be a string");
  return settings;
}

const db = await Client.fromFile();
const config = await db.mirror("/prod/shop/**", { save: "service.copy.json", check: parse });

createServer((_, response) => {
  response.end(JSON.stringify({ greeting: config.value.greeting, problem: config.problem?.message, pid: process.pid }));
}).listen(Number(process.argv[2]), "127.0.0.1");
