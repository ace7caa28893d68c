// Does the calls of the table in internal/test/ext/clients/faults_test.go, which arrive by HTTP. The first line of output is the address.
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, OutcomeUnknown } from "doozer-client";

/** Waits for a condition. The caller of the driver has the time limit. */
async function until(holds) {
  while (!holds()) await sleep(100);
}

/** Aborts a call after a moment, until it has a result. Each attempt has `more` milliseconds more. */
async function poll(call, more = 0) {
  for (let ms = 500; ; ms += more) {
    const signal = AbortSignal.timeout(ms);
    try {
      const result = await call(signal);
      if (result) return result;
    } catch (why) {
      if (!signal.aborted) throw why;
    }
  }
}

/** Returns the calls of one trial, by name. */
async function callsOf({ file, dir, copy, timeout }) {
  const [db, path] = [await Client.fromFile(file, { timeout: 1000 * timeout }), `${dir}value`];
  db.nodes.choice.lookAround = () => undefined; // on a busy machine, that search would leave a silent node by chance
  const leaders = db.leaders(`${dir}boss`);
  const own = {};
  const keep = async (name, opening) => {
    own[name] = await opening;
  };
  const session = async () => {
    own.session ??= await db.session({ persistent: true });
    return own.session;
  };
  const register = (...more) => keep("server", db.register(dir, "server", "me", ...more));
  const nextChange = async (watch) => new TextDecoder().decode((await watch.next()).value?.value);

  return {
    get: async () => (await db.get(path)).text,
    set: () => db.set(path, "mine").then(() => "written", (why) => (why instanceof OutcomeUnknown ? "unknown" : Promise.reject(why))),
    "poll-get": () => poll(async (signal) => (await db.ask("GET", `/v1/files${path}`, {}, { signal })).text()),
    watch: async () => {
      own.rev = (await db.get(path)).rev;
      own.watch = db.watch(path, { rev: own.rev });
      await own.watch.next(); // so the stream is open
    },
    "next-change": () => nextChange(own.watch),
    "poll-change": () => poll((signal) => nextChange(db.watch(path, { rev: own.rev + 1, signal })), 50), // each attempt needs a whole handshake
    mirror: () => keep("mirror", db.mirror(path, { save: copy })),
    "await-mirror": () => until(() => own.mirror.get(path).text !== "old").then(() => own.mirror.get(path).text),
    campaign: async () => keep("office", (await session()).campaign(`${dir}boss`, "me")),
    "lock-other": async () => keep("other", (await session()).lock(`${dir}other`)),
    held: () => own.office.held,
    "other-held": () => own.other.held,
    "await-loss": async () => (await own.office.waitLost()) && "",
    "await-session-end": () => until(() => own.session.state === "ended"),
    resign: () => own.office.release(),
    "next-leader": async () => (await leaders.next()).value?.text ?? "none",
    "poll-leader": () => poll(async (signal) => (await db.leaders(`${dir}boss`, { signal }).next()).value?.text),
    register,
    "register-sick": () => register({ run: async () => false }),
    "register-background": () => register(undefined, { background: true }),
    state: () => own.server.state,
    "await-alive": () => until(() => own.server.state === "alive"),
    "await-refusal": () => until(() => own.server.problem?.code === "ISDIR"),
    "await-end": () => until(() => own.server.state === "ended").then(() => (own.server.replaced ? "replaced" : "")),
    drain: () => own.server.drain(3_600_000),
    close: () => Promise.all([leaders.return(), own.watch?.return(), own.mirror?.close(), own.session?.close(), own.server?.close()]),
  };
}

const trials = new Map();
const server = createServer(async (request, response) => {
  const query = Object.fromEntries(new URLSearchParams(request.url.slice(1)));
  if (!trials.has(query.dir)) trials.set(query.dir, callsOf(query));
  try {
    const calls = await trials.get(query.dir);
    response.end(String((await calls[query.call]()) ?? ""));
  } catch (why) {
    response.writeHead(500).end(why.stack);
  }
}).listen(0, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}`));
