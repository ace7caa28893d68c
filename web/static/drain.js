// Taking an instance out of rotation, and putting it back, as "doozer drain" and "undrain" do. The node applies the rules, which
// are in internal/meta/services/drain.go.

import { ApiError } from "./api.js";
import { confirmAction } from "./confirm.js";
import { describeDrain, describeDrains } from "./drain-text.js";
import { explainWrite } from "./files.js";
import { element } from "./line.js";
import { Reason } from "./reason.js";

const PATIENCE = 15_000; // ms for a server to react to its mark
const TTLS = { "When I undrain it": "", "After 10 minutes": "10m", "After 1 hour": "1h", "After 8 hours": "8h", "After 1 day": "24h" };
const NO_REACTION = "Its server has not reacted. It may be stalled, or be no registration.";

/** @typedef {import("./drain-text.js").Drain} Drain */
/**
 * An instance, as instanceOf returns it.
 * @typedef {object} Instance
 * @property {string} path
 * @property {string} service
 * @property {string} state
 * @property {boolean} isDrainable
 * @property {boolean} isLast
 * @property {boolean} hasNoServer
 * @property {boolean} mayDrain
 * @property {number} markRev 0 if it has no drain mark
 * @property {Drain[]} drains
 * @property {number} asOf the time of the node's answer, in ms
 */
/** @typedef {{rev: number, ended: Drain[], kept: Drain[]}} Change the answer of /v1/drains */
/** @typedef {(outcome: string | DrainReport) => void} Say */

/** @type {Map<string, symbol>} the latest change that the user has made to each instance, by path */
const latestChanges = new Map();

/**
 * Returns the buttons of an instance by the names of their columns. An instance that is drained only with its host has both.
 * @param {Instance} instance
 * @param {Say} say shows the progress and the outcome
 * @returns {Record<string, {text: string, act: () => Promise<void>}>}
 */
export function drainButtons(instance, say) {
  const { mayDrain, markRev, isDrainable, drains } = instance;
  const toDrain = { text: "Drain", act: () => drain(instance, say) };
  const toUndrain = { text: "Undrain", act: () => undrain(instance, say) };
  if (!mayDrain) return {};
  if (!markRev) return isDrainable ? { "": toDrain } : {};
  return isDrainable && drains.every(({ host }) => host) ? { " ": toDrain, "": toUndrain } : { "": toUndrain };
}

/**
 * Asks, and drains an instance by name.
 * @param {Instance} instance
 * @param {Say} say
 */
async function drain({ path, service, isLast, markRev }, say) {
  const details = ["Callers stop using the instance, and its server keeps running. It stays drained when the server restarts."];
  if (markRev) details.push("It also stays drained when the drain of its host ends.");
  const warnings = isLast ? [`This is the last instance of ${service} in rotation that you can see. Callers may find no server.`] : [];

  const reason = new Reason(`drain ${path}`);
  const ttl = element("select", "field");
  ttl.append(...Object.entries(TTLS).map(([label, time]) => new Option(label, time)));
  const field = element("label", "reason-field", "Put it back");
  field.append(ttl);
  const action = isLast ? "Drain the last instance" : "Drain the instance";
  if (!(await confirmAction({ question: `Take ${path} out of rotation?`, details, warnings, action, field, reason }))) return;

  const report = beginChange(path, say);
  report(`Draining ${path}…`);
  try {
    const { rev } = await changeDrains("POST", path, markRev, { ttl: ttl.value, force: isLast ? "1" : "" }, reason);
    report(new DrainReport(path, rev, []));
  } catch (err) {
    report(explainChange(err, path));
  }
}

/**
 * Asks, and ends the drain by name, or else those of hosts.
 * @param {Instance} instance
 * @param {Say} say
 */
async function undrain({ path, drains, markRev, asOf }, say) {
  const named = drains.filter(({ host }) => !host);
  const [ending, staying] = named.length > 0 ? [named, drains.filter(({ host }) => host)] : [drains, []];
  const preview = element("div");
  for (const one of [...ending, ...staying]) {
    const name = one.host ? `The drain of the host ${one.host}` : "The drain by name";
    preview.append(element("p", "", `${name} ${ending.includes(one) ? "ends" : "stays"}: ${describeDrain({ ...one, host: "" }, asOf)}.`));
  }
  const [question, effect] =
    staying.length > 0
      ? [`End one drain of ${path}?`, "The instance stays drained."]
      : [`Put ${path} back into rotation?`, "Callers use the instance again as soon as it is healthy."];
  if (!(await confirmAction({ question, details: [effect], preview, action: "Undrain the instance" }))) return;

  const report = beginChange(path, say);
  report(`Undraining ${path}…`);
  /** @type {Drain[]} */
  const ended = [];
  let rev = markRev;
  try {
    for (const { host = "" } of ending) {
      const change = await changeDrains("DELETE", path, rev, { host, "keep-hosts": "1" }, new Reason());
      ended.push(...change.ended);
      if (change.ended.length > 0) rev = change.rev;
      if (change.kept.length === 0) break;
    }
    report(new DrainReport(path, rev, ended));
  } catch (err) {
    report((ended.length > 0 ? `Ended: ${describeDrains(ended, Date.now())}. The next drain: ` : "") + explainChange(err, path));
  }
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
  return (outcome) => {
    if (latestChanges.get(path) === change) say(outcome);
  };
}

/**
 * Sends a request to /v1/drains, which fails unless the instance's mark still has a revision.
 * @param {string} method
 * @param {string} path
 * @param {number} markRev
 * @param {Record<string, string>} query
 * @param {Reason} reason
 * @returns {Promise<Change>}
 */
async function changeDrains(method, path, markRev, query, reason) {
  const given = new URLSearchParams(Object.entries(query).filter(([, value]) => value));
  const name = encodeURIComponent(path.slice(1)); // a browser would resolve "." and ".." between plain slashes
  /** @type {Record<string, string>} */
  const headers = markRev ? { "If-Match": `"${markRev}"` } : { "If-None-Match": "*" };
  return (await reason.requestWrite(method, `drains/${name}?${given}`, { headers })).json();
}

/**
 * @param {unknown} err the error of changeDrains
 * @param {string} path
 * @returns {string}
 */
function explainChange(err, path) {
  if (err instanceof ApiError && /(force|new)=1/.test(err.detail)) return `The service of ${path} has changed meanwhile. Nothing was written.`;
  if (err instanceof ApiError && err.error === "REV_MISMATCH") return `${path} has changed meanwhile. Nothing was written.`;
  return `${path}: ${explainWrite(err)}`;
}

/** The outcome of a drain or an undrain. It describes the present state of the instance, and so stays true. */
export class DrainReport {
  rev; // the revision of the change
  #path;
  #ended;
  #markRev = -1; // that of the instance at the last look
  #late = 0; // when the server has had enough time to react to that mark, by performance.now()

  /**
   * @param {string} path
   * @param {number} rev
   * @param {Drain[]} ended the drains that an undrain has ended
   */
  constructor(path, rev, ended) {
    this.rev = rev;
    this.#path = path;
    this.#ended = ended.length > 0 ? ` Ended: ${describeDrains(ended, Date.now())}.` : "";
  }

  /**
   * Returns the sentences for a list of instances.
   * @param {number} rev the revision of the list; 0 if the list may be out of date
   * @param {Instance[]} instances
   * @returns {string}
   */
  describe(rev, instances) {
    if (rev < this.rev) return `The drains of ${this.#path} were changed. Its present state is not known.`;
    const instance = instances.find(({ path }) => path === this.#path);
    const markRev = instance?.markRev ?? 0;
    if (markRev !== this.#markRev) [this.#markRev, this.#late] = [markRev, performance.now() + PATIENCE];
    if (markRev > this.rev) this.#ended = ""; // another client has changed the drains since
    return this.#describeState(instance) + this.#ended;
  }

  /**
   * @param {Instance | undefined} instance
   * @returns {string}
   */
  #describeState(instance) {
    const path = this.#path;
    if (!instance) return `${path} is not drained, and no server is registered.`;
    const { state, markRev, drains, asOf, hasNoServer } = instance;
    if (state === "draining" || (state === "drained" && !markRev)) {
      if (performance.now() < this.#late) return `Waiting for the server of ${path}…`;
      return `${path} ${markRev ? "is not drained yet, and its mark stays" : "has no mark, but is still unlisted"}. ${NO_REACTION}`;
    }
    if (markRev && this.#ended) return `${path} stays drained: ${describeDrains(drains, asOf)}.`;
    if (markRev) return hasNoServer ? `${path} is drained, and no server is registered.` : `${path} is drained.`;
    return state === "unhealthy" ? `${path} is not drained, but unhealthy.` : `${path} is listed.`;
  }
}
