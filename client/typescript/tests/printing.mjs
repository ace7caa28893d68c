// Checks that no object and no error shows a secret. See internal/test/ext/clients/printing_test.go, which has the arguments.
import assert from "node:assert/strict";
import { subscribe } from "node:diagnostics_channel";
import { writeFileSync } from "node:fs";
import { inspect } from "node:util";
import { Client, checkHTTP } from "doozer-client";

const [url, secret] = process.argv.slice(2);
const forms = [...secret.split(":"), btoa(`:${secret}`).slice(0, -4)];
const errorOf = (call) => call.then(() => assert.fail("the call has succeeded"), (why) => why);

/** Fails if a logger can reach the secret from an object, as text or as bytes. Loggers skip cycles, unlike `JSON.stringify`. */
function checkParts(thing, path, seen) {
  if (typeof thing === "string" || thing instanceof Uint8Array) {
    assert.ok(!forms.some((form) => Buffer.from(thing).includes(form)), `${path} has the secret`);
  } else if (Object(thing) === thing && !seen.has(thing)) {
    seen.add(thing);
    if (thing instanceof Map || thing instanceof Set) checkParts([...thing], path, seen);
    for (const key of Reflect.ownKeys(thing)) checkParts(Object.getOwnPropertyDescriptor(thing, key).value, `${path}.${String(key)}`, seen);
  }
}

function check(things) {
  checkParts(things, "", new Set());
  for (const [name, thing] of Object.entries(things)) checkParts(inspect(thing, { depth: 8, showHidden: true }), `inspect(${name})`);
}

writeFileSync("app.client", `urls = ${url}\nsecret = ${secret}\ntls = false\n`, { mode: 0o600 });
for (const usesFetch of [false, true]) {
  if (usesFetch) subscribe("undici:request:create", () => undefined);
  for (const db of [new Client(url, { secret }), await Client.fromFile("app.client")]) {
    const session = await db.session({ lease: 600 });
    const [lock, mirror, registration] = [await session.lock("/lock"), await db.mirror("/a", { save: "copy" }), await db.register("/s", "a", "b:1")];
    const watch = db.watch("/a");
    const [change] = await Promise.all([watch.next(), db.set("/a", "1")]);
    const stream = await db.nodes.open({ path: "/v1/watch", query: { glob: "/a" }, timeout: 60_000, repeatable: true }, 60_000);
    check({ db, session, lock, mirror, registration, watch, change, stream, file: await db.get("/a"), walk: await db.walk("/a") });
    check({ answer: await db.ask("GET", "/v1/files/a"), missing: await errorOf(db.get("/missing")) });
    stream.close();
    await db.close();
  }
  const health = checkHTTP(`${url.replace("//", `//:${secret}@`)}missing?token=${secret}`);
  check({ health, unhealthy: await errorOf(health.run(new AbortController().signal)) });
  check({ denied: await errorOf(new Client(url, { secret: `${secret}-wrong` }).get("/a")) });
  check({ unavailable: await errorOf(new Client(url.replace("http:", "https:"), { secret, timeout: 80 }).get("/a")) });
}
writeFileSync("app.client", secret);
check({ invalidFile: await errorOf(Client.fromFile("app.client")) });
console.log("all is well");
