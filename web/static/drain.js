// Taking an instance out of rotation, and putting it back, as "doozer drain" and "undrain" do. The rules are in
// internal/meta/services/drain.go.

import { ApiError } from "./api.js";
import { confirmAction } from "./confirm.js";
import { describeDrains } from "./drain-text.js";
import { explainWrite, read } from "./files.js";
import { element } from "./line.js";
import { DRAINED_WORDS, UNHEALTHY } from "./owned.js";
import { Reason } from "./reason.js";

const PATIENCE = 15_000; // ms for a server to react to its mark
const PAUSE = 200; // ms between two looks at the instance meanwhile
const TTLS = { "When I undrain it": "", "After 10 minutes": "10m", "After 1 hour": "1h", "After 8 hours": "8h", "After 1 day": "24h" };
const NO_REACTION = "Its server has not reacted. It may be stalled, or be no registration.";

/** @typedef {import("./drain-text.js").Drain} Drain */
/**
 * An instance, as instanceOf returns it.
 * @typedef {object} Instance
 * @property {string} path
 * @property {string} service
 * @property {boolean} hasAddress
 * @property {boolean} isListed
 * @property {boolean} isMarked
 * @property {boolean} isRegistration
 * @property {boolean} mayDrain
 * @property {Drain[]} drains
 * @property {number} asOf the time of the node's answer, in ms
 */
/** @typedef {(text: string) => void} Say */

/** @type {Map<string, symbol>} the latest change that the user has made to each instance, by path */
const latestChanges = new Map();

/**
 * Returns the buttons of an instance by the names of their columns. An instance that is drained only with its host has both.
 * @param {Instance} instance
 * @param {Instance[]} all the instances of its service
 * @param {Say} say shows the progress and the outcome
 * @returns {Record<string, {text: string, act: () => Promise<void>}>}
 */
export function drainButtons(instance, all, say) {
  const { mayDrain, isMarked, isRegistration, drains } = instance;
  const toDrain = { text: "Drain", act: () => drain(instance, all, say) };
  const toUndrain = { text: "Undrain", act: () => undrain(instance, say) };
  if (!mayDrain) return {};
  if (!isMarked) return isRegistration ? { "": toDrain } : {};
  return drains.every(({ host }) => host) ? { " ": toDrain, "": toUndrain } : { "": toUndrain };
}

/**
 * Asks, drains an instance by name, and waits until its server has confirmed that.
 * @param {Instance} instance
 * @param {Instance[]} all the instances of its service
 * @param {Say} say
 */
async function drain(instance, all, say) {
  const { path, service, isListed, hasAddress } = instance;
  const asGood = all.filter((one) => one.hasAddress || !hasAddress); // DNS and templates skip other values
  const other = asGood.find((one) => one.path !== path && one.isListed && !one.isMarked);
  const isLast = isListed && !other;
  const details = ["Callers stop using the instance, and its server keeps running. It stays drained when the server restarts."];
  if (instance.isMarked) details.push("It also stays drained when the drain of its host ends.");
  if (isLast) details.unshift(`This is the last instance of ${service} in rotation that you can see. Callers may find no server.`);

  const reason = new Reason();
  const ttl = element("select", "field");
  ttl.append(...Object.entries(TTLS).map(([label, time]) => new Option(label, time)));
  const field = element("label", "reason-field", "Put it back");
  field.append(ttl);
  const action = isLast ? "Drain the last instance" : "Drain the instance";
  if (!(await confirmAction({ question: `Take ${path} out of rotation?`, details, action, field, reason }))) return;

  const report = beginChange(path, say);
  const change = await changeDrains("POST", path, { ttl: ttl.value, force: isLast ? "1" : "" }, reason, report);
  if (!change) return;
  const replaced = change.ended.length > 0 ? ` Replaced: ${describeDrains(change.ended, Date.now())}.` : "";
  const late = `${path} is not drained yet, and its mark stays.`;
  const outcomes = { drained: `${path} is drained.`, missing: `${path} is drained, and no server is registered.` };
  report((await awaitServer(path, outcomes, late)) + replaced);
}

/**
 * Asks, and ends the drain by name, or else those of hosts. If none remains, it waits until the server has noticed that.
 * @param {Instance} instance
 * @param {Say} say
 */
async function undrain({ path, drains, asOf }, say) {
  const named = drains.filter(({ host }) => !host);
  const [ending, staying] = named.length > 0 ? [named, drains.filter(({ host }) => host)] : [drains, []];
  const details = [
    `This ends: ${describeDrains(ending, asOf)}.`,
    staying.length > 0 ? `The instance stays drained: ${describeDrains(staying, asOf)}.` : "Callers use the instance again as soon as it is healthy.",
  ];
  const question = staying.length > 0 ? `End one drain of ${path}?` : `Put ${path} back into rotation?`;
  if (!(await confirmAction({ question, details, action: "Undrain the instance" }))) return;

  const report = beginChange(path, say);
  /** @type {{ended: Drain[], kept: Drain[]}} */
  const change = { ended: [], kept: [] };
  for (const { host = "" } of ending) {
    const answer = await changeDrains("DELETE", path, { host }, new Reason(), report);
    if (!answer) return;
    change.ended.push(...answer.ended);
    change.kept = answer.kept;
  }
  const ended = change.ended.length > 0 ? ` Ended: ${describeDrains(change.ended, Date.now())}.` : "";
  if (change.kept.length > 0) {
    report(`${path} stays drained: ${describeDrains(change.kept, Date.now())}.${ended}`);
    return;
  }
  const outcomes = { listed: `${path} is listed.`, unhealthy: `${path} is not drained, but unhealthy.`, missing: `${path} is not drained, and no server is registered.` };
  report((await awaitServer(path, outcomes, `${path} has no mark, but is still unlisted.`)) + ended);
}

/**
 * Records that the user changes an instance. Returns a function that shows the progress and the outcome of this change,
 * until the user changes the instance again.
 * @param {string} path
 * @param {Say} say
 * @returns {Say}
 */
function beginChange(path, say) {
  const change = Symbol(path);
  latestChanges.set(path, change);
  return (text) => {
    if (latestChanges.get(path) === change) say(text);
  };
}

/**
 * Sends a request to /v1/drains, and returns its answer. It shows a failure, and then returns nothing.
 * @param {string} method
 * @param {string} path
 * @param {Record<string, string>} query
 * @param {Reason} reason
 * @param {Say} say
 * @returns {Promise<{ended: Drain[], kept: Drain[]} | undefined>}
 */
async function changeDrains(method, path, query, reason, say) {
  try {
    const given = new URLSearchParams(Object.entries(query).filter(([, value]) => value));
    const name = encodeURIComponent(path.slice(1)); // a browser would resolve "." and ".." between plain slashes
    const answer = await reason.requestWrite(method, `drains/${name}?${given}`, {});
    say(`Waiting for the server of ${path}…`);
    return await answer.json();
  } catch (err) {
    const changed = "The service has changed meanwhile. Nothing was written.";
    say(err instanceof ApiError && err.detail.includes("force=1") ? changed : explainWrite(err, changed));
    return undefined;
  }
}

/**
 * Waits until an instance has one of some states, and returns the sentence for it.
 * @param {string} path
 * @param {Record<string, string>} outcomes the sentences, by the results of readState
 * @param {string} late the sentence if the time runs out
 * @returns {Promise<string>}
 */
async function awaitServer(path, outcomes, late) {
  let state = "";
  for (const end = performance.now() + PATIENCE; performance.now() < end; ) {
    await new Promise((resolve) => setTimeout(resolve, PAUSE));
    state = await readState(path).catch(() => "");
    const outcome = outcomes[state];
    if (outcome) return outcome;
  }
  return state ? `${late} ${NO_REACTION}` : `The mark of ${path} was changed, but the state of its server is unknown.`;
}

/**
 * Reads both files of a registration at one revision.
 * @param {string} path
 * @returns {Promise<"listed" | "drained" | "unhealthy" | "missing">}
 */
async function readState(path) {
  const listed = await read(path);
  if (listed.rev) return "listed";
  const { rev, text } = await read(UNHEALTHY + path, { rev: listed.asOf });
  if (!rev) return "missing";
  return text?.startsWith(DRAINED_WORDS) ? "drained" : "unhealthy";
}
