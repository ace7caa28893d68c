// The TypeScript services of TestProgramsHeal. startHealingDrivers describes the calls. The first line of output is the address.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { Client, Denied } from "doozer-client";

const timeout = 60_000; // for a busy machine
let environment = Promise.resolve(); // settles when no service uses the environment

/** Returns a client that has its secret from the variables in the query, or else from the code. */
function connect(query) {
  const variables = Object.fromEntries(query.getAll("env").map((pair) => /^(.*?)=(.*)$/.exec(pair).slice(1)));
  if (!query.has("env")) {
    const ca = query.get("ca") ? readFileSync(query.get("ca"), "utf8") : undefined;
    return new Client(query.get("url"), { secret: query.get("secret"), ca, timeout });
  }
  const connecting = environment.then(() => {
    Object.assign(process.env, variables);
    return Client.fromFile(undefined, { timeout });
  });
  environment = Promise.allSettled([connecting]).then(() => {
    for (const name of Object.keys(variables)) delete process.env[name];
  });
  return connecting;
}

/** Returns an error as the table has it. */
const describe = (error) => (error instanceof Denied ? `denied: ${error.message}` : (error?.message ?? ""));

/** Starts a service, and returns its calls by name. */
async function open(query) {
  const [db, dir] = [await connect(query), query.get("dir")];
  const mirror = await db.mirror(`${dir}*`);
  const servers = await db.discover(query.get("service"));
  await db.register(query.get("service"), query.get("id"), "127.0.0.1:80");
  let leader = "";
  const observe = async () => {
    for await (const now of db.leaders(`${dir}boss`)) leader = new TextDecoder().decode(now?.value);
  };
  observe().catch((why) => {
    leader = describe(why);
  });
  const marker = () => servers.instances.find(({ name }) => name === "marker")?.host;
  return {
    state: () => `mirror=${mirror.get(`${dir}value`).text} discovery=${marker()} leader=${leader}`,
    problem: () => describe(mirror.problem),
    get: async () => (await db.get(`${dir}value`)).text,
    try: async () => (await db.ask("GET", `/v1/files${dir}value`, {}, { timeout: 1000 })).text(),
  };
}

const services = new Map();
const server = createServer(async (request, response) => {
  const query = new URLSearchParams(request.url.slice(2));
  const [key, call] = [query.get("dir") + query.get("id"), query.get("call")];
  try {
    if (call === "open") services.set(key, await open(query));
    response.end(call === "open" ? "" : await services.get(key)[call]());
  } catch (why) {
    response.end(describe(why));
  }
}).listen(0, "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}`));
