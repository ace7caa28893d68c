// Checks the library's timers against testdata/timers.json. The arguments are the table's path and the directory of the sources.
// It reads the text of the sources, because most modules do not export their constants.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";

const [tablePath, sources] = process.argv.slice(2);
const table = JSON.parse(readFileSync(tablePath, "utf8"));

/** Matches a top-level constant whose value is arithmetic on numbers, or an array or object of such values. */
const numericConstant = /^(?:export )?const (\w+)(?:: [^=\n]+)? = ((?:[-\d\s_.*+/<()[\]{},]|[a-z]\w*:)+?)(?: as const)?;/gm;

/** The numeric constants of all modules, by their names in the table. */
const constants = new Map();
for (const file of readdirSync(sources).filter((name) => name.endsWith(".ts"))) {
  const prefix = file === "timeouts.ts" ? "" : file.replace(/ts$/, "");
  const text = readFileSync(`${sources}/${file}`, "utf8");
  for (const [, name, value] of text.matchAll(numericConstant)) {
    if (/\d/.test(value)) constants.set(prefix + name, new Function(`return ${value};`)());
  }
  if (prefix) continue;
  for (const [, name] of text.matchAll(/^export const (\w+)/gm)) assert(constants.has(name), `this test cannot read the value of ${name}`);
}

for (const row of table.timers) {
  for (const [name, value] of Object.entries(row.typescript)) {
    assert.deepEqual(constants.get(name), value, `${name} is missing, is listed twice, or is not ${JSON.stringify(value)}`);
    constants.delete(name);
  }
}
assert.deepEqual([...constants.keys()].sort(), [...table.not_timers.typescript].sort(), "each numeric constant is in timers or in not_timers");
console.log("all is well");
