// The worker of the everyday jobs in TypeScript, for Doozer's library and for npm's etcd3.
// everyday_worker.go describes a worker. The jobs take the steps of everyday_programs.go.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeSync } from "node:fs";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Client, Mismatch } from "doozer-client";

/** @typedef {() => Promise<unknown>} Undo */
/** @typedef {(value: string) => void} Changed */
/** @typedef {Map<string, unknown>} Copy */
/** @typedef {{ key: Buffer, value: Buffer, mod_revision: string }} KeyValue */
/** @typedef {{ events: { type: string, kv: KeyValue }[] }} WatchResponse */

/**
 * A client, with the steps of the jobs. `list` returns the bytes of all values. `mirror` and `discover`
 * return the first number of files or instances.
 * @typedef {object} Program
 * @property {() => unknown} close
 * @property {(path: string, value: string) => Promise<unknown>} set
 * @property {(path: string) => Promise<number>} increment
 * @property {(dir: string) => Promise<number>} list
 * @property {(path: string, changed: Changed) => Promise<void>} watch
 * @property {(dir: string, path: string, changed?: Changed) => Promise<number>} mirror
 * @property {(service: string, changed?: Changed) => Promise<number>} discover
 * @property {(service: string, name: string) => Promise<Undo>} register
 * @property {(dir: string) => Promise<{ take: () => Promise<Undo>, end: Undo }>} locker
 */

const job = JSON.parse(process.argv.at(-1) ?? "");
const address = "127.0.0.1:8000";
const valueBytes = 200;
const etcdLease = 10; // seconds
const etcd3 = job.File ? undefined : createRequire(import.meta.url)("etcd3");

/** @returns {Promise<Program>} a client of Doozer */
async function openDoozer() {
  const db = await Client.fromFile(job.File);
  let isClosed = false;

  /** @type {<T>(items: AsyncIterable<T>, each: (item: T) => void) => Promise<void>} */
  const follow = async (items, each) => {
    try {
      for await (const item of items) each(item);
    } catch (why) {
      if (!isClosed) throw why;
    }
  };

  return {
    close() {
      isClosed = true;
      return db.close();
    },
    set: (path, value) => db.set(path, value),
    async increment(path) {
      for (;;) {
        const { text, rev } = await db.get(path);
        try {
          await db.set(path, String(Number(text) + 1), { rev });
          return Number(text) + 1;
        } catch (why) {
          if (!(why instanceof Mismatch)) throw why;
        }
      }
    },
    list: async (dir) => (await db.walk(`${dir}/**`)).files.reduce((size, { value }) => size + value.length, 0),
    async watch(path, changed) {
      const decoder = new TextDecoder();
      void follow(db.watch(path, { rev: (await db.get(path)).rev }), ({ value }) => changed(decoder.decode(value)));
    },
    async mirror(dir, path, changed) {
      const copy = await db.mirror(`${dir}/**`);
      if (changed) void follow(copy.changes(), () => changed(copy.get(path)?.text ?? ""));
      return copy.view.files.size;
    },
    async discover(service, changed) {
      const found = await db.discover(service);
      if (changed) void follow(found.updates(), (instances) => changed(String(instances.length)));
      return found.instances.length;
    },
    async register(service, name) {
      const listed = await db.register(service, name, address);
      return () => listed.close();
    },
    async locker(dir) {
      const session = await db.session();
      const take = async () => {
        const lock = await session.lock(dir);
        return () => lock.release();
      };
      return { take, end: () => session.close() };
    },
  };
}

/**
 * Returns etcd's request for the first or the last waiter of a lock.
 * @type {(dir: string, sort_order: string, max_create_revision?: number) => object}
 */
const findWaiter = (dir, sort_order, max_create_revision = 0) => {
  const [key, range_end] = [Buffer.from(`${dir}/`), Buffer.from(`${dir}0`)];
  return { key, range_end, limit: 1, sort_target: "Create", sort_order, max_create_revision };
};

/**
 * Takes the steps of the Mutex in etcd's Go client. The library's own lock does not wait.
 * @type {(db: InstanceType<typeof etcd3.Etcd3>, dir: string, lease: string) => Promise<Undo>}
 */
const takeLock = async (db, dir, lease) => {
  const key = Buffer.from(`${dir}/${lease}`);
  const joined = await db.kv.txn({ success: [{ request_put: { key, lease } }, { request_range: findWaiter(dir, "Ascend") }] });
  while (!joined.responses[1].response_range.kvs[0].key.equals(key)) {
    const { kvs, header } = await db.kv.range(findWaiter(dir, "Descend", Number(joined.header.revision) - 1));
    if (kvs.length === 0) break;
    const watcher = db.watch().key(kvs[0].key).startRevision(Number(header.revision) + 1).watcher();
    await once(watcher, "delete");
    void watcher.cancel();
  }
  return () => db.delete().key(key).exec();
};

/**
 * @param {number} number selects the member
 * @returns {Program} a client of etcd
 */
function openEtcd(number) {
  const { CA, Key, Cert } = job.Login.TLS;
  const db = new etcd3.Etcd3({
    hosts: `https://${job.Addrs[number % job.Addrs.length]}`,
    credentials: { rootCertificate: readFileSync(CA), privateKey: readFileSync(Key), certChain: readFileSync(Cert) },
    grpcOptions: {
      "grpc.ssl_target_name_override": "localhost", // Node.js refuses an IP address as the server name
      "grpc.primary_user_agent": randomUUID(), // clients with equal options would share a connection
      "grpc.max_receive_message_length": -1,
    },
  });
  /** @type {{ cancel: Undo }[]} */
  const watchers = [];

  /** @type {(dir: string, decode: (value: Buffer) => unknown, changed: (copy: Copy) => void) => Promise<Copy>} */
  const follow = async (dir, decode, changed) => {
    const { kvs, header } = await db.getAll().prefix(`${dir}/`).exec();
    const copy = new Map(kvs.map((/** @type {KeyValue} */ { key, value }) => [key.toString(), decode(value)]));
    const watcher = db.watch().prefix(`${dir}/`).startRevision(Number(header.revision) + 1).watcher();
    watcher.on("data", (/** @type {WatchResponse} */ { events }) => {
      for (const { type, kv } of events) {
        if (type === "Delete") copy.delete(kv.key.toString());
        else copy.set(kv.key.toString(), decode(kv.value));
      }
      changed(copy);
    });
    watchers.push(watcher);
    await once(watcher, "connected");
    return copy;
  };

  return {
    async close() {
      await Promise.all(watchers.map((watcher) => watcher.cancel())); // or they would connect again
      db.close();
    },
    set: (path, value) => db.put(path).value(value).exec(),
    async increment(path) {
      let [old] = (await db.get(path).exec()).kvs;
      for (;;) {
        const next = Number(old.value.toString()) + 1;
        const unchanged = db.if(path, "Mod", "==", old.mod_revision);
        const { succeeded, responses } = await unchanged.then(db.put(path).value(next)).else(db.get(path)).commit();
        if (succeeded) return next;
        [old] = responses[0].response_range.kvs;
      }
    },
    async list(dir) {
      /** @type {{ kvs: KeyValue[] }} */
      const { kvs } = await db.getAll().prefix(`${dir}/`).exec();
      return kvs.reduce((size, { value }) => size + value.length, 0);
    },
    async watch(path, changed) {
      const watcher = await db.watch().key(path).create();
      watchers.push(watcher.on("put", (/** @type {KeyValue} */ { value }) => changed(value.toString())));
    },
    async mirror(dir, path, changed) {
      const asBytes = (/** @type {Buffer} */ value) => value;
      return (await follow(dir, asBytes, (copy) => changed?.(String(copy.get(path))))).size;
    },
    async discover(service, changed) {
      const addressOf = (/** @type {Buffer} */ value) => JSON.parse(value.toString()).Addr;
      const list = (/** @type {Copy} */ copy) => [...copy.values()];
      return list(await follow(service, addressOf, (copy) => changed?.(String(list(copy).length)))).length;
    },
    async register(service, name) {
      const lease = db.lease(etcdLease);
      await lease.put(`${service}/${name}`).value(JSON.stringify({ Addr: address })).exec();
      return () => lease.revoke();
    },
    async locker(dir) {
      const lease = db.lease(etcdLease);
      const id = await lease.grant();
      return { take: () => takeLock(db, dir, id), end: () => lease.revoke() };
    },
  };
}

/** The programs that end together, and their sessions. */
class Pool {
  opened = 0;
  /** @type {Program[]} */
  programs = [];
  /** @type {Undo[]} */
  sessions = [];

  /** Returns a new program. */
  async open() {
    const program = job.File ? await openDoozer() : openEtcd(this.opened++);
    this.programs.push(program);
    return program;
  }

  /** Ends the sessions, and closes the programs. */
  async closeAll() {
    await Promise.all(this.sessions.splice(0).map((end) => end()));
    await Promise.all(this.programs.splice(0).map((program) => program.close()));
  }
}

/** Waits until all programs have seen a value. */
class Arrivals {
  wanted = "";
  missing = 0;
  /** @type {PromiseWithResolvers<void>} */
  done = Promise.withResolvers();

  /** @returns {Changed} the callback of one program, which counts each wanted value once */
  listener() {
    let last = "";
    return (value) => {
      if (value !== last && value === this.wanted && --this.missing === 0) this.done.resolve();
      last = value;
    };
  }

  /**
   * Calls cause, and returns its result when all programs have seen the value.
   * @template T
   * @param {string} value
   * @param {() => Promise<T>} cause
   */
  async wait(value, cause) {
    [this.wanted, this.missing, this.done] = [value, job.Programs, Promise.withResolvers()];
    const result = await cause();
    await this.done.promise;
    return result;
  }
}

const [lasting, ofTurn, seen] = [new Pool(), new Pool(), new Arrivals()];
let names = 0;

/**
 * Opens the job's programs in a pool, all at once, and returns what prepare returns for each.
 * @type {<T>(pool: Pool, prepare: (program: Program) => Promise<T>) => Promise<T[]>}
 */
const openAll = (pool, prepare) => Promise.all(Array.from({ length: job.Programs }, async () => prepare(await pool.open())));

/** @returns {Promise<Undo>} a run: one change reaches all watchers or mirrors */
async function startNotify() {
  await openAll(lasting, async (program) => {
    if (job.Kind === "watch") await program.watch(job.Key, seen.listener());
    else assert.equal(await program.mirror(job.Dir, job.Key, seen.listener()), job.Files);
  });
  const writer = await lasting.open();
  return () => {
    const value = `${process.pid}-${names++}`;
    return seen.wait(value, () => writer.set(job.Key, value));
  };
}

/** @returns {Promise<Undo>} a run: all callers see a server come and go */
async function startNames() {
  await openAll(lasting, async (program) => assert.equal(await program.discover(job.Service, seen.listener()), job.Instances));
  const server = await lasting.open();
  return async () => {
    const leave = await seen.wait(String(job.Instances + 1), () => server.register(job.Service, `new${names++}`));
    await seen.wait(String(job.Instances), leave);
  };
}

/** @returns {Promise<Undo>} a run: all programs start at once, and last until the end of the turn */
async function startStarts() {
  return () =>
    openAll(ofTurn, async (program) => {
      assert.equal(await program.mirror(job.Dir, job.Key), job.Files);
      assert.equal(await program.discover(job.Service), job.Instances);
      ofTurn.sessions.push(await program.register(job.OwnService, `server${names++}`));
    });
}

/** @returns {Promise<Undo>} a run: each program takes and releases the lock several times */
async function startLocks() {
  const lockers = await openAll(lasting, (program) => program.locker(job.Lock));
  lasting.sessions.push(...lockers.map(({ end }) => end));
  let holders = 0;
  return () =>
    Promise.all(
      lockers.map(async ({ take }) => {
        for (let i = 0; i < job.Each; i++) {
          const release = await take();
          assert.equal(++holders, 1);
          await nextTurn(); // lets a second holder run
          holders--;
          await release();
        }
      }),
    );
}

/** @returns {Promise<Undo>} a run: each program increments the file several times */
async function startCounter() {
  await openAll(lasting, (program) => program.set(job.Key, "0"));
  let [highest, total] = [0, 0];
  return async () => {
    await Promise.all(
      lasting.programs.map(async (program) => {
        for (let i = 0; i < job.Each; i++) highest = Math.max(await program.increment(job.Key), highest);
      }),
    );
    total += job.Programs * job.Each;
    assert.equal(highest, total);
  };
}

/** @returns {Promise<Undo>} a run: a program reads all files */
async function startList() {
  const program = await lasting.open();
  return async () => assert.equal(await program.list(job.Dir), job.Files * valueBytes);
}

/** @type {Record<string, () => Promise<Undo>>} */
const starters = {
  watch: startNotify,
  mirror: startNotify,
  names: startNames,
  start: startStarts,
  lock: startLocks,
  counter: startCounter,
  list: startList,
};
const run = await starters[job.Kind]?.();
assert(run, `there is no job ${job.Kind}`);
writeSync(1, "0\n");
for await (const request of createInterface({ input: process.stdin })) {
  const begun = performance.now();
  await (request === "run" ? run() : ofTurn.closeAll());
  writeSync(1, `${performance.now() - begun}\n`);
}
await lasting.closeAll();
process.exit();
