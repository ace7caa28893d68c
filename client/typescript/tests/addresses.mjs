// Checks the warning of an address that callers cannot use. The arguments are the table and a node.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Client } from "doozer-client";

const table = JSON.parse(readFileSync(process.argv[2], "utf8")).values;
const cases = Object.entries(table).flatMap(([reason, values]) => values.map((value) => ["/services/web", value, reason]));
cases.push(["/workers", "0.0.0.0:80", "all addresses"], ["/workers", "any text", ""], ["/workers", '{"id":1}', ""]);

const db = new Client(process.argv[3], { timeout: 60_000 });
for (const [service, value, reason] of cases) {
  const warnings = [];
  console.warn = (text) => warnings.push(text);
  const registration = await db.register(service, "a", value);
  assert.deepEqual((await db.get(`${service}/a`)).value, new TextEncoder().encode(value));
  await registration.close();
  assert.deepEqual(warnings.map((text) => text.includes(`leave ${service}/a out`) && text.includes(reason)), reason ? [true] : [], `${value}: ${warnings}`);
}
await db.close();
console.log("all is well");
