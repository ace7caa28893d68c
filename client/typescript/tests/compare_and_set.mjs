// Makes the writes in a JSON file, and prints their results. The arguments are a node and that file. See compare_and_set_test.go.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { Client, check, del, Mismatch, put, putPersistent } from "doozer-client";

const db = new Client(process.argv[2], { timeout: 60_000 });
const session = await db.session({ lease: 3600 });

/** Writes the value "new" to a file, or deletes it. */
function write({ form, path, rev, tree }) {
  if (form === "set") return db.set(path, "new", { rev });
  if (form === "set with a TTL") return db.set(path, "new", { rev, ttl: 3600 });
  if (form === "set of a session") return session.set(path, "new", { rev });
  if (form === "del") return db.delete(path, { rev });
  const step = form === "del step" ? del(path, rev) : (form === "persistent step" ? putPersistent : put)(path, "new", rev);
  const filler = Array(form === "full transaction" ? 510 : 0).fill(check("/none", 0));
  return db.commit(put(`${path}-other`, "new", tree), step, ...filler);
}

for (const job of JSON.parse(readFileSync(process.argv[3], "utf8"))) {
  try {
    await write(job);
    console.log("ok");
  } catch (why) {
    if (!(why instanceof Mismatch)) throw why;
    console.log("mismatch:", why.message);
  }
}
process.stdout.write("", () => process.exit(0)); // The session stays open, so that the test finds its files.

// Each write takes one request, with the revision of the file or of the tree, and also if it fails.
const counted = new Client(process.argv[2], { timeout: 60_000 });
const [ask, asked] = [counted.nodes.ask.bind(counted.nodes), []];
counted.nodes.ask = (request) => {
  asked.push(request.method);
  return ask(request);
};
const created = await counted.set("/counted", "", { rev: 0 });
const changed = await counted.set("/counted", "", { rev: created });
await counted.delete("/counted", { rev: await counted.commit(put("/counted", "", changed)) });
await assert.rejects(counted.set("/counted", "", { rev: changed }), Mismatch);
await assert.rejects(counted.commit(del("/counted", changed)), Mismatch);
await counted.set("/counted-tree", "", { rev: changed });
await counted.commit(...Array.from({ length: 20 }, (_, i) => put(`/counted-${i}`, "", changed)));
assert.deepEqual(asked, ["PUT", "PUT", "POST", "DELETE", "PUT", "POST", "PUT", "POST"]);
await counted.close();
