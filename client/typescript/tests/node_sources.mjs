// Checks that the library's regular expressions match the source text of the installed Node.js, and not that of a wrapper.
import assert from "node:assert/strict";
import http from "node:http";
import https from "node:https";
import { ownSource } from "../src/agents.ts";
import { builtInSource } from "../src/fetch_setup.ts";

for (const [name, original, expression, place] of [
  ["fetch", fetch, builtInSource, "builtInSource in fetch_setup.ts"],
  ["http.request", http.request, ownSource, "ownSource in agents.ts"],
  ["https.request", https.request, ownSource, "ownSource in agents.ts"],
]) {
  assert.match(String(original), expression, `${place} does not match ${name} of Node.js ${process.version}:\n${original}`);
  const wrapper = function request(...args) {
    return original(...args);
  };
  assert.doesNotMatch(String(wrapper), expression, `${place} takes a wrapper for ${name}`);
}
console.log("all is well");
