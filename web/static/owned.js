// Services, locks and sessions, as the page shows them: pure functions. Files that belong to a session have a link, a file below
// /ctl/link that names the session.

import { describeDrains } from "./drain-text.js";

export const LINKS = "/ctl/link";
const SESSIONS = "/ctl/sess";
export const UNHEALTHY = "/ctl/unhealthy";
export const DRAINED = "/ctl/drained";
export const DRAINED_WORDS = "drained: out of rotation"; // begin the file in UNHEALTHY by which a server confirms its mark

// Whether a change of a file can change the answer of /v1/services, or else the locks and sessions.
export const concernsInstances = ({ path }) => /^(\/ctl\/link)?(\/ctl\/(unhealthy|drained))?\/services\//.test(path);
export const concernsSessions = ({ path }) => /^\/ctl\/(link|sess)\//.test(path);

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

// The states of /v1/services, the most urgent first.
const STATES = ["unhealthy", "unusable", "draining", "drained", "healthy", "no check"];

// An instance of /v1/services, as the page shows it. asOf is the time of that answer, in ms.
export function instanceOf(listed, asOf) {
  const { path, service, instance, reason = "", failure = "", address = "", session = "", owner, since, mark } = listed;
  const state = listed.state.replace("-", " ");
  const hasNoServer = state === "drained" && !since && !address;
  return {
    path,
    service,
    instance,
    state,
    reason,
    details: mark ? `${describeDrains(mark.drains, asOf)}${failure && `; unhealthy: ${failure}`}` : reason,
    drains: mark?.drains ?? [],
    asOf,
    address,
    routing: routingOf(listed),
    tags: (listed.tags ?? []).join(", "),
    by: owner ?? (session ? "" : hasNoServer ? "no server runs" : "nobody renews it"),
    session,
    time: mark?.time ?? since,
    hasAddress: listed.weight !== undefined,
    isUsable: state === "healthy" || state === "no check",
    isListed: listed.listed,
    isMarked: Boolean(mark),
    isRegistration: isName(session) && !instance.startsWith(`${session}-`), // else it is a place in a lock
    mayDrain: listed.may_drain,
  };
}

// An instance's share of the requests, as far as it differs from the default: "standby, priority 10, weight 2".
function routingOf({ standby, priority = 0, weight = 1 }) {
  return [standby && "standby", priority !== 0 && `priority ${priority}`, weight !== 1 && `weight ${weight}`].filter(Boolean).join(", ");
}

// Groups instances by service: [{ service, instances, look }]. Services without a usable instance come first, then those
// with other instances too, and in each service those others.
export function servicesOf(instances) {
  const groups = new Map();
  for (const one of instances) {
    if (!groups.has(one.service)) groups.set(one.service, []);
    groups.get(one.service).push(one);
  }
  const isUsable = (one) => one.isUsable;
  const urgency = ({ look }) => ["bad", "weak", ""].indexOf(look);
  return [...groups]
    .map(([service, all]) => ({
      service,
      instances: all.sort((a, b) => isUsable(a) - isUsable(b) || order(a.instance, b.instance)),
      look: all.every(isUsable) ? "" : all.some(isUsable) ? "weak" : "bad",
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
// The place of an ended session has a TTL instead of a session, and keeps its turn until it expires.
export function locksOf({ tree, sessions, links }) {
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
  for (const [path, link] of links) {
    const queue = link.startsWith("for ") && queues.get(path.slice(0, path.lastIndexOf("/")));
    const file = queue && tree.find(path)?.file;
    if (file) queue.push({ file: path, token: file.rev, session: "", by: "no session: it expires", value: "", limit: limitOf(file, file.text?.split(" ")[0]) });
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
