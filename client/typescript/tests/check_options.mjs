// Checks with headers, a CA and warnings. See internal/test/ext/clients/health_test.go, which has the arguments.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { inspect, isDeepStrictEqual } from "node:util";
import { CheckWarning, Client, checkHTTP } from "doozer-client";

const [url, service, caFile] = process.argv.slice(2);
const messages = [];
console.warn = (text) => messages.push(text);

const checkWith = (token, options) => checkHTTP(service, { timeout: 60_000, headers: { "X-Token": token, Host: "web" }, ca: readFileSync(caFile, "utf8"), ...options });

/** Returns the error of a check with its name, or "passing". */
async function resultOf(token, options) {
  try {
    await checkWith(token, options).run(new AbortController().signal);
    return "passing";
  } catch (why) {
    return String(why);
  }
}

for (const options of [{}, { serverName: "example.com" }, { serverName: "::1" }]) assert.equal(await resultOf("right", options), "passing");
for (const serverName of ["other.test", "127.0.0.2"]) assert.match(await resultOf("right", { serverName }), /does not match/);
assert.match(await resultOf("right", { ca: undefined }), /self-signed/);
assert.equal(await resultOf("s3"), `Error: GET ${service}: 429`);
assert.equal(await resultOf("s3", { warn: [429] }), `CheckWarning: GET ${service}: 429`);
for (const options of [{ warn: 429 }, { warn: [200] }, { ca: caFile }, { serverName: "" }]) assert.match(await resultOf("s3", options), /^TypeError/);
assert.match(await resultOf("s3\nB: c"), /^TypeError: the headers(?!.*s3)/);
assert.doesNotMatch(inspect(checkWith("s3cret")), /s3cret/);

const db = new Client(url);
const web = await db.discover("web");

/** Waits until the service has exactly these instances, with or without a warning. */
async function awaitWarnings(want) {
  for await (const instances of web.updates()) {
    if (isDeepStrictEqual(Object.fromEntries(instances.map(({ name, warning }) => [name, warning])), want)) return;
  }
}

let run = () => Promise.reject(new CheckWarning("disk"));
await db.register("web", "a", '{"host":"h:1","zone":"eu"}', checkWith("s3", { warn: [429] }));
await db.register("web", "b", "h:2", { run: () => run(), interval: 10, timeout: 60_000, failures: 1, warn: [429] });
await awaitWarnings({ a: true, b: true });
assert.deepEqual(web.active.map(({ meta }) => meta), [{ zone: "eu" }, {}]);
for (const [status, want] of [[200, { b: false }], [429, { b: true }], [503, {}]]) {
  run = async () => new Response(null, { status });
  await awaitWarnings({ a: true, ...want });
}

await db.register("web", "large", JSON.stringify({ host: "h:1", cert: "x".repeat(70_000) }));
await awaitWarnings({ a: true, large: false });
assert.deepEqual(web.instances[1].meta, {});
assert.ok(messages.includes(`doozer: the check of /services/web/a warns: GET ${service}: 429`), messages.join("\n"));
assert.ok(messages.some((text) => text.includes("/services/web/large without its metadata")), messages.join("\n"));
await db.close();
console.log("all is well");
