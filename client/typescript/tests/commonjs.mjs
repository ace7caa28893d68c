// Checks the CommonJS build of the packed package, next to the ES module. The argument is a node.
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import * as modern from "doozer-client";

// Jest takes the first export with one of its conditions.
const [require, folder] = [createRequire(import.meta.url), "./node_modules/doozer-client"];
const [, entry] = Object.entries(require(`${folder}/package.json`).exports["."]).find(([name]) => ["node", "require", "default"].includes(name));
const common = require(`${folder}/${entry}`);
assert.notEqual(common.Client, modern.Client);
assert.deepEqual(Object.keys(common).sort(), Object.keys(modern));
for (const name of readdirSync(`${folder}/dist/cjs`).filter((file) => file.endsWith(".js"))) {
  assert.doesNotMatch(readFileSync(`${folder}/dist/cjs/${name}`, "utf8"), /\bimport\(/, name);
}

// Node.js itself gets the ES module also from `require`.
assert.equal(require("doozer-client").Client, modern.Client);

// Jest gives a test a copy of `process`. The client must read the copy's variables, and not those of the user's shell.
process.env.DOOZER_CLIENT_FILE = "the-real-cluster.client";
globalThis.process = Object.create(process, { env: { value: { DOOZER_URI: process.argv[2] } } });
for (const [own, twin] of [[common, modern], [modern, common]]) {
  const db = await own.Client.fromFile(undefined, { timeout: 60_000 });
  await db.mirror("/a/*", { save: "copy.json" });
  await (await db.session()).lock("/job");
  const why = await db.get("/missing").catch((error) => error);
  class Special extends twin.NotFound {}
  const kinds = [own.NotFound, twin.NotFound, twin.DoozerError, twin.Mismatch, Special];
  assert.deepEqual(kinds.map((kind) => why instanceof kind), [true, true, true, false, false]);
  assert.deepEqual([new Special("") instanceof Special, undefined instanceof twin.NotFound], [true, false]);
  await db.close();
}
console.log("all is well");
