// The TypeScript services of TestProgramsHeal. startHealingDrivers describes the calls. The first line of output is the address.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Client, Denied } from "doozer-client";

const timeout = 60_000; // for a busy machine
let environment = Promise.resolve(); // settles when no service uses the environment

/**
 * Returns a client that has its secret from the variables in `env`, or else from the code.
 * @param {Record<string, string>} query
 * @param {string[]} env
 */
function connect({ url = "", secret = "", ca }, env) {
  if (env.length === 0) return new Client(url, { secret, ca: ca ? readFileSync(ca, "utf8") : "", timeout });
  const variables = Object.fromEntries(env.map((pair) => pair.split(/=(.*)/, 2)));
  const connecting = environment.then(() => {
    Object.assign(process.env, variables);
    return Client.fromFile(undefined, { timeout });
  });
  environment = Promise.allSettled([connecting]).then(() => {
    for (const name of Object.keys(variables)) delete process.env[name];
  });
  return connecting;
}

/**
 * Returns an error as the table has it.
 * @param {unknown} error
 */
const describe = (error) => (error instanceof Denied ? `denied: ${error.message}` : String(error ?? ""));

/**
 * Starts a service, and returns its calls by name.
 * @param {URLSearchParams} query
 */
async function open(query) {
  const { dir = "", service = "", id = "", ...more } = Object.fromEntries(query);
  const db = await connect(more, query.getAll("env"));
  const mirror = await db.mirror(`${dir}*`);
  const servers = await db.discover(service);
  await db.register(service, id, "127.0.0.1:80");
  let leader = "";
  const observe = async () => {
    for await (const now of db.leaders(`${dir}boss`)) leader = now?.text ?? "";
  };
  observe().catch((why) => {
    leader = describe(why);
  });
  const marker = () => servers.instances.find(({ name }) => name === "marker")?.host;
  return {
    state: () => `mirror=${mirror.get(`${dir}value`)?.text} discovery=${marker()} leader=${leader}`,
    problem: () => describe(mirror.problem),
    get: async () => (await db.get(`${dir}value`))?.text,
    try: async () => (await db.ask("GET", `/v1/files${dir}value`, {}, { timeout: 1000 })).text(),
  };
}

const services = new Map();
const server = createServer(async (request, response) => {
  const query = new URLSearchParams(request.url?.slice(2));
  const [key, call] = [`${query.get("dir")}${query.get("id")}`, query.get("call") ?? ""];
  try {
    if (call === "open") services.set(key, await open(query));
    response.end(call === "open" ? "" : await services.get(key)[call]());
  } catch (why) {
    response.end(describe(why));
  }
}).listen(0, "127.0.0.1", () => console.log(`http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`));
