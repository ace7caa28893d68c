// Checks the rules for the events of a stream against testdata/streams.json, whose path is the argument.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { reactionTo, seemsCutOff } from "../src/stream_rules.ts";

const { defaults, cases } = JSON.parse(readFileSync(process.argv[2], "utf8"));
assert.ok(cases.length > 0);
for (const { name, event, reaction, cut_off = false } of cases) {
  const arrival = { ...defaults, ...event };
  assert.deepEqual([reactionTo(arrival), seemsCutOff(arrival)], [reaction, cut_off], name);
}
console.log("all is well");
