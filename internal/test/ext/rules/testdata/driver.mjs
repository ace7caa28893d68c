// Makes calls of the TypeScript library for the tests of the rules. driver_script_test.go describes the input and the output.
import { existsSync } from "node:fs";
import { basename, dirname } from "node:path/posix";
import { createInterface } from "node:readline";
import { Client, check, DoozerError, del, put } from "doozer-client";

/** @typedef {{ op: string, path: string, rev: number, value: string }} Step */
/** @typedef {Record<string, (args: never) => unknown>} Calls The calls on one object, by name. */

/** @type {Map<number, Calls>} The objects, by the id of the call that has opened each. */
const objects = new Map();

/** The calls that open an object. They return its calls, and the others return a result. */
const openers = new Set(["connect", "watch", "mirror", "lock", "register", "discover"]);

/** @param {Step} step */
function toStep({ op, path, rev, value }) {
  if (op === "set") return put(path, value, rev);
  return op === "del" ? del(path, rev) : check(path, rev);
}

/**
 * Makes the call for one form of a write.
 * @param {Client} db
 * @param {{ form: string, steps: [Step, ...Step[]], now: boolean }} call
 */
async function write(db, { form, steps, now }) {
  const [{ op, path, rev, value }] = steps;
  const options = { ...(rev !== -1 && { rev }), ...(now && { now }) };
  if (form === "txn") await (now ? db.commit(...steps.map(toStep), { now }) : db.commit(...steps.map(toStep)));
  else if (op === "set") await db.set(path, value, { ...options, ...(form === "ttl" && { ttl: 3600 }) });
  else await db.delete(path, options);
}

/**
 * @param {Client} db
 * @param {{ path: string, rev: number }} call
 */
async function watch(db, { path, rev }) {
  const changes = db.watch(path, rev ? { rev } : {});
  await db.get("/ctl/id"); // a later call waits until the watch has begun
  return {
    async next() {
      const { done, value } = await changes.next();
      if (done) throw new Error("the watch has ended without an error");
      return { op: value.value === undefined ? "del" : "set", path: value.path, rev: value.rev };
    },
  };
}

/**
 * @param {Client} db
 * @param {{ path: string, lease: number }} call
 */
async function lock(db, { path, lease }) {
  const session = await db.session(lease ? { lease } : {});
  const taken = await session.lock(path);
  return { release: () => taken.release(), endSession: () => session.close(), hasLost: () => !taken.held };
}

/**
 * Registers a server, which is healthy while a local file exists.
 * @param {Client} db
 * @param {{ path: string, value: string, healthFile: string }} call
 */
async function register(db, { path, value, healthFile }) {
  const run = async () => {
    if (!existsSync(healthFile)) throw new Error("no disk");
  };
  const health = healthFile ? { run, interval: 100, timeout: 60_000, failures: 1 } : undefined;
  const registration = await db.register(dirname(path), basename(path), value, health);
  return { isReplaced: () => registration.replaced, close: () => registration.close() };
}

/**
 * @param {{ http: string, secret: string }} login
 * @returns {Calls}
 */
function connect({ http, secret }) {
  const db = new Client(`http://${http}`, { secret, timeout: 60_000 });
  return {
    write: (call) => write(db, call),
    walk: async (path) => (await db.walk(path)).files.map((file) => file.path),
    watch: (call) => watch(db, call),
    async mirror(path) {
      const mirror = await db.mirror(path);
      return { paths: () => [...mirror.view.files.keys()].sort() };
    },
    lock: (call) => lock(db, call),
    register: (call) => register(db, call),
    async discover(name) {
      const service = await db.discover(name);
      return { instances: () => service.instances };
    },
    close: () => db.close(),
  };
}

/**
 * Makes one call, and returns its answer.
 * @param {{ id: number, op: string, on: number, args: never }} call
 */
async function answer({ id, op, on, args }) {
  try {
    const call = objects.get(on)?.[op];
    if (!call) throw new Error(`the object has no call ${op}`);
    const result = await call(args);
    if (!openers.has(op)) return { id, result: result ?? null };
    objects.set(id, /** @type {Calls} */ (result));
    return { id, result: null };
  } catch (why) {
    if (why instanceof DoozerError) return { id, refusal: { code: why.reason || why.code, text: why.message } };
    return { id, refusal: { code: "EXCEPTION", text: why instanceof Error ? why.stack : String(why) } };
  }
}

objects.set(0, { connect });
createInterface({ input: process.stdin }).on("line", async (line) => console.log(JSON.stringify(await answer(JSON.parse(line)))));
