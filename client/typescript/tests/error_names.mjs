// Checks the names of the errors. internal/test/ext/clients/typescript_test.go minifies this program with the library.
import assert from "node:assert/strict";
import * as doozer from "doozer-client";

const kinds = Object.entries(doozer).filter(([, kind]) => kind.prototype instanceof Error);
assert.ok(kinds.some(([name, kind]) => kind.name !== name), "the program is not minified");
for (const [name, Kind] of kinds) assert.equal(new Kind("", new Date(), new Error("cause")).name, name);

class OwnError extends doozer.NotFound {}
assert.equal(new OwnError("").name, OwnError.name);
console.log("all is well");
