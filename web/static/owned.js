// Services, locks and sessions, as the tree shows them: pure functions. Files that belong to a session have a link, a file below
// /ctl/link that names the session.

export const LINKS = "/ctl/link";
const SESSIONS = "/ctl/sess";
export const UNHEALTHY = "/ctl/unhealthy";
export const DRAINED = "/ctl/drained";
export const DRAINED_WORDS = "drained: out of rotation"; // begin the file in UNHEALTHY by which a server confirms its mark
const SERVICES = "/services";

// Whether a change of a file can change what these functions return.
export const concerns = ({ path }) => path.startsWith("/ctl/") ? /^\/ctl\/(link|sess|unhealthy|drained)\//.test(path) : path.startsWith(`${SERVICES}/`);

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
const STATES = ["unhealthy", "draining", "drained", "healthy", "no check"];

// The instances of all services, also the unlisted ones, and those with only a mark. "doozer services" finds the same states.
export function instancesOf(owners) {
  const paths = new Set();
  for (const top of ["", UNHEALTHY, DRAINED]) {
    for (const { path } of filesBelow(owners.tree, top + SERVICES)) paths.add(path.slice(top.length));
  }
  return [...paths].map((path) => instanceAt(path, owners));
}

// A listed file without a session is a copy, for example from a backup: no program checks it.
function instanceAt(path, { tree, sessions, links }) {
  const [listed, unlisted, mark] = ["", UNHEALTHY, DRAINED].map((top) => tree.find(top + path)?.file);
  const file = listed ?? unlisted;
  const { text = "", address, checked = false } = file ?? {};
  const owner = links.get(file?.path);
  const confirms = !listed && text.startsWith(DRAINED_WORDS);
  const failure = listed ? "" : confirms ? text.slice(`${DRAINED_WORDS}; `.length) : text;
  const cut = path.lastIndexOf("/");
  let state = !listed ? "unhealthy" : checked && owner ? "healthy" : "no check";
  if (mark || confirms) state = file && !confirms ? "draining" : "drained";
  return {
    path,
    service: path.slice(SERVICES.length + 1, cut) || SERVICES,
    instance: path.slice(cut + 1),
    state,
    reason: mark ? explainMark(mark, links.get(mark.path), failure) : failure,
    address: address ?? (listed ? text : ""),
    by: sessions.get(owner)?.label ?? (owner ? "" : file ? "nobody renews it" : "no server runs"),
    session: owner,
    time: (mark ?? file).time,
    hasAddress: Boolean(address),
    isListed: Boolean(listed),
    isMarked: Boolean(mark),
    isChecked: checked,
    isRegistration: isName(owner) && !path.startsWith(`${owner}-`, cut + 1), // else it is a place in a lock
  };
}

// The reason, author and TTL of a mark, as in "new disk (by ann, for 1h)", and why the instance's check fails.
function explainMark({ text = "", by = "an unknown author" }, ttl, failure) {
  return `${text} (by ${by}${ttl ? `, ${ttl}` : ""})${failure && `; unhealthy: ${failure}`}`.trimStart();
}

// Groups instances by service: [{ service, instances, look }]. Services without a listed instance come first, then those
// with unlisted ones, and in each service the unlisted instances.
export function servicesOf(instances) {
  const groups = new Map();
  for (const one of instances) {
    if (!groups.has(one.service)) groups.set(one.service, []);
    groups.get(one.service).push(one);
  }
  const isListed = (one) => one.isListed;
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
