package main

// The programs of the table "libraries" get the folder of Doozer's library, and a libraryProgram on
// standard input. For each series they print the microseconds of CPU for a call, over all threads.
// They check the value of each read, and the last file of the transactions.
const (
	seriesInPython = `
import asyncio, json, os, sys, time
sys.path.insert(0, sys.argv[1])
given = json.load(sys.stdin)
library, path = given["Library"], given["Path"]
paths = [f"{path}-{i}" for i in range(4)]

def connect():
    if library == "etcd":
        import etcd3
        tls = given["Login"]["TLS"]
        db = etcd3.client(*given["Addr"].split(":"), ca_cert=tls["CA"], cert_key=tls["Key"], cert_cert=tls["Cert"])
        commit = lambda value: db.transaction([], [db.transactions.put(p, value) for p in paths], [])
        return db.get, db.put, commit, lambda got: got[0]
    import doozer
    db = (doozer.AsyncClient if library == "asyncio" else doozer.Client).from_file(given["File"])
    return db.get, db.set, lambda value: db.commit(*[doozer.put(p, value) for p in paths]), lambda got: got.value

async def main():
    get, put, commit, value_in = connect()

    async def repeat(call, args, times):
        for _ in range(times):
            got = await call(*args) if library == "asyncio" else call(*args)
            assert call is not get or value_in(got) == value

    for series in given["Series"]:
        if series["Call"] != "get":
            value = os.urandom(series["Bytes"] // 2).hex().encode()
        call, *args = {"get": (get, path), "set": (put, path, value), "commit": (commit, value)}[series["Call"]]
        await repeat(call, args, series["Calls"] // 6)
        begun = time.process_time()
        await repeat(call, args, series["Calls"])
        print((time.process_time() - begun) * 1e6 / series["Calls"])
        await repeat(get, [paths[-1] if call is commit else path], 1)

asyncio.run(main())
`
	seriesInTypeScript = `
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeSync } from "node:fs";
import https from "node:https";
import { json } from "node:stream/consumers";
const { Library, Addr, File, Login: { TLS, Secret }, Path, Series } = await json(process.stdin);
const paths = [0, 1, 2, 3].map((i) => Path + "-" + i);

const libraries = {
  async doozer() {
    const { Client, put } = await import(process.argv[1] + "/index.js");
    const db = await Client.fromFile(File);
    return {
      get: async (path) => (await db.get(path)).text,
      set: (value) => db.set(Path, value),
      commit: (value) => db.commit(...paths.map((path) => put(path, value))),
    };
  },
  async etcd() {
    const { Etcd3 } = await import("etcd3");
    const [rootCertificate, privateKey, certChain] = [TLS.CA, TLS.Key, TLS.Cert].map((file) => readFileSync(file));
    const db = new Etcd3({
      hosts: "https://" + Addr,
      credentials: { rootCertificate, privateKey, certChain },
      grpcOptions: { "grpc.ssl_target_name_override": "` + etcdServerName + `" },
    });
    const put = (path, value) => ({ request_put: { key: Buffer.from(path), value: Buffer.from(value) } });
    return {
      get: (path) => db.get(path).string(),
      set: (value) => db.put(Path).value(value).exec(),
      commit: (value) => db.kv.txn({ success: paths.map((path) => put(path, value)) }),
    };
  },
  async https() {
    const [[host, port], agent] = [Addr.split(":"), new https.Agent({ keepAlive: true, ca: readFileSync(TLS.CA) })];
    const send = (method, path, body, headers) => new Promise((resolve, reject) => {
      https.request({ host, port, method, path, headers, agent, auth: ":" + Secret }, (answer) => {
        let text = "";
        answer.on("data", (part) => (text += part));
        answer.on("end", () => (answer.statusCode < 300 ? resolve(text) : reject(new Error(text))));
      }).on("error", reject).end(body);
    });
    const steps = (value) => paths.map((path) => ({ op: "set", path, rev: -1, base64: Buffer.from(value).toString("base64") }));
    return {
      get: (path) => send("GET", "/v1/files" + path),
      set: (value) => send("PUT", "/v1/files" + Path, value),
      commit: (value) => send("POST", "/v1/txn", JSON.stringify({ steps: steps(value) }), { "Content-Type": "application/json" }),
    };
  },
};

const db = await libraries[Library]();
let value;
for (const { Call, Bytes, Calls, AtOnce } of Series) {
  if (Call !== "get") value = randomBytes(Bytes / 2).toString("hex");
  const repeat = (times) => Promise.all(Array.from({ length: AtOnce }, async () => {
    for (let i = 0; i < times / AtOnce; i++) {
      if (Call === "get") assert.equal(await db.get(Path), value);
      else await db[Call](value);
    }
  }));
  await repeat(Calls / 6);
  const begun = process.cpuUsage();
  await repeat(Calls);
  const { user, system } = process.cpuUsage(begun);
  writeSync(1, (user + system) / Calls + "\n");
  assert.equal(await db.get(Call === "commit" ? paths.at(-1) : Path), value);
}
process.exit();
`
)
