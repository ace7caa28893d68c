// Checks that a registration reports an address that callers cannot use. The arguments are the table and a node.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "doozer-client";

const table = JSON.parse(readFileSync(process.argv[2], "utf8")).values;
/** Returns the reason for a usable value: only DNS leaves out a host name without a port. */
const reasonOfUsable = (value) => (value === "DB1\n" ? "no port" : "");
const cases = Object.entries(table).flatMap(([reason, values]) => values.map((value) => ["/services/web", value, reason || reasonOfUsable(value)]));
cases.push(["/workers", "0.0.0.0:80", "all addresses"], ["/workers", "any text", ""], ["/workers", '{"id":1}', ""]);

/** Reports whether a value below /services is an address that nodes refuse. They register any other value. */
const isRefused = (value, reason) => reason === "all addresses" || [":80", "10.0.0.1:0", "10.0.0.1:65536"].includes(value);

const db = new Client(process.argv[3], { timeout: 60_000 });
for (const [service, value, reason] of cases) {
  const warnings = [];
  console.warn = (text) => warnings.push(text);
  if (service === "/services/web" && isRefused(value, reason)) {
    await assert.rejects(db.register(service, "a", value), (why) => why.reason === "UNUSABLE" && why.message.includes(reason), value);
    const late = await db.register(service, "a", value, undefined, { background: true });
    while (late.state !== "ended") await sleep(5);
    assert.deepEqual([late.problem.reason, late.replaced, warnings.length, (await db.walk(service)).files], ["UNUSABLE", false, 1, []], value);
    continue;
  }
  const registration = await db.register(service, "a", value);
  assert.deepEqual((await db.get(`${service}/a`)).value, new TextEncoder().encode(value));
  await registration.close();
  assert.deepEqual(warnings.map((text) => text.includes(`leave ${service}/a out`) && text.includes(reason)), reason ? [true] : [], `${value}: ${warnings}`);
}
await db.close();
console.log("all is well");
