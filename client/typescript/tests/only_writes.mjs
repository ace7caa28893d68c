// Writes through a proxy, whose address is the argument. Each client is new, so it has no stamp.
import assert from "node:assert/strict";
import { Client } from "doozer-client";

const connect = () => new Client(process.argv[2], { timeout: 60_000 });
const rev = await connect().set("/a", "value", { rev: 0 });
assert.ok((await connect().delete("/a", { rev })) > rev);
console.log("all is well");
