// Services, locks and sessions, as the tree shows them: pure functions. Files that belong to a session have a link, a file below
// /ctl/link that names the session.

const LINKS = "/ctl/link";
const SESSIONS = "/ctl/sess";
const UNHEALTHY = "/ctl/unhealthy";
const SERVICES = "/services";

// Whether a change of a file can change what these functions return.
export const concerns = ({ path }) => path.startsWith("/ctl/") ? /^\/ctl\/(link|sess|unhealthy)\//.test(path) : path.startsWith(`${SERVICES}/`);

// The label in the file of a session. It follows the deadline.
export const labelOf = ({ text = "" }) => text.split(" ").slice(1).join(" ");

// Whether the text of a link can name a session. That of a TTL has a space.
export const isName = (text = "") => /^[^\s/*?]+$/.test(text);

// The name of the session to which a file is linked, or "".
export function sessionOf(tree, path) {
  const text = tree.find(LINKS + path)?.file?.text;
  return isName(text) ? text : "";
}

// Reads the sessions, and the links to them. If the tree lacks the sessions, labels is SessionLabels.known, and the links name
// them.
export function ownersOf(tree, labels) {
  const sessions = new Map();
  for (const file of filesBelow(tree, SESSIONS)) {
    sessions.set(file.path.slice(SESSIONS.length + 1), { label: labelOf(file), files: [] });
  }
  const links = new Map();
  for (const link of filesBelow(tree, LINKS)) {
    const path = link.path.slice(LINKS.length);
    links.set(path, link.text ?? "");
    const isUnlisted = labels && isName(link.text) && !sessions.has(link.text);
    if (isUnlisted && labels.get(link.text) !== null) sessions.set(link.text, { label: labels.get(link.text) ?? "", files: [] });
    sessions.get(link.text)?.files.push(path);
  }
  return { tree, sessions, links };
}

function* filesBelow(tree, dir) {
  const node = tree.find(dir);
  if (node?.entries) yield* tree.files(node);
}

// The states of an instance, the most urgent first. Without a check, nothing says whether a listed instance works.
const STATES = ["unhealthy", "healthy", "no check"];

// The registered instances of all services, also the unhealthy ones: [{ service, instance, state, reason, address, session, by, time }].
// A listed file without a session is a copy, for example from a backup: no program checks it.
export function instancesOf({ tree, sessions, links }) {
  const rows = [];
  for (const dir of [SERVICES, UNHEALTHY + SERVICES]) {
    const listed = dir === SERVICES;
    for (const { path, text = "", address, checked, time } of filesBelow(tree, dir)) {
      const cut = path.lastIndexOf("/");
      const owner = links.get(path);
      rows.push({
        service: path.slice(dir.length + 1, cut) || SERVICES,
        instance: path.slice(cut + 1),
        state: !listed ? "unhealthy" : checked && owner ? "healthy" : "no check",
        reason: listed ? "" : text,
        address: address ?? (listed ? text : ""),
        by: sessions.get(owner)?.label ?? (owner ? "" : "nobody renews it"),
        session: owner,
        time,
      });
    }
  }
  return rows;
}

// Groups instances by service: [{ service, instances, look }]. Services without a listed instance come first, then those
// with unhealthy ones, and in each service the unhealthy instances.
export function servicesOf(instances) {
  const groups = new Map();
  for (const one of instances) {
    if (!groups.has(one.service)) groups.set(one.service, []);
    groups.get(one.service).push(one);
  }
  const isListed = ({ state }) => state !== "unhealthy";
  const urgency = ({ look }) => ["bad", "weak", ""].indexOf(look);
  return [...groups]
    .map(([service, all]) => ({
      service,
      instances: all.sort((a, b) => isListed(a) - isListed(b) || order(a.instance, b.instance)),
      look: all.every(isListed) ? "" : all.some(isListed) ? "weak" : "bad",
    }))
    .sort((a, b) => urgency(a) - urgency(b) || order(a.service, b.service));
}

// How many instances have each state, as in "1 unhealthy, 2 healthy, 4 with no check".
export function countsOf(instances) {
  return STATES.map((state) => [instances.filter((one) => one.state === state).length, state])
    .filter(([n]) => n > 0)
    .map(([n, state]) => `${n.toLocaleString("en")} ${state === "no check" ? "with no check" : state}`)
    .join(", ");
}

const MAX_HOLDERS = 500;

// How many holders a session's place allows. internal/ctl/queue.go has the rule of a queue.
function limitOf({ text = "" }, session) {
  const [, owner, number] = /^(\S+) holders=(\d+)$/.exec(text) ?? [];
  const limit = Number(number);
  return owner === session && limit >= 1 && limit <= MAX_HOLDERS ? limit : 1;
}

// The holders of locks, semaphores and elections: [{ path, waiting, rank, limit, file, token, session, by, value }].
// A directory is a lock if its files have the names that clients give to their places in a queue.
export function locksOf({ tree, sessions }) {
  const queues = new Map();
  for (const [name, { label, files }] of sessions) {
    for (const path of files) {
      const cut = path.lastIndexOf("/");
      const file = tree.find(path)?.file;
      if (!file || !path.startsWith(`${name}-`, cut + 1)) continue;
      const lock = path.slice(0, cut);
      if (!queues.has(lock)) queues.set(lock, []);
      const limit = limitOf(file, name);
      const value = file.text === name || limit > 1 ? "" : (file.text ?? "");
      queues.get(lock).push({ file: path, token: file.rev, session: name, by: label || name, value, limit });
    }
  }
  return [...queues]
    .flatMap(([path, queue]) => {
      queue.sort((a, b) => a.token - b.token);
      const firstWaiter = queue.findIndex(({ limit }, i) => i >= limit || limit !== queue[0].limit);
      const holders = firstWaiter < 0 ? queue : queue.slice(0, firstWaiter);
      return holders.map((place, i) => ({ path, waiting: queue.length - holders.length, rank: i + 1, ...place }));
    })
    .sort((a, b) => order(a.path, b.path));
}

const order = (a, b) => (a < b ? -1 : Number(a > b));
