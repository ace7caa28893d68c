// Taking an instance out of rotation, and putting it back, as "doozer drain" and "undrain" do. The rules are in
// internal/services/drain.go.

import { confirmAction } from "./confirm.js";
import { explainWrite, read } from "./files.js";
import { element } from "./line.js";
import { DRAINED, DRAINED_WORDS, LINKS, UNHEALTHY } from "./owned.js";
import { Reason } from "./reason.js";
import { commit } from "./undo.js";

const PATIENCE = 15_000; // ms for a server to react to its mark
const PAUSE = 200; // ms between two looks at the instance meanwhile
const TTLS = { "When I undrain it": "", "After 10 minutes": "10m", "After 1 hour": "1h", "After 8 hours": "8h", "After 1 day": "24h" };
const NO_REACTION = "Its server has not reacted. It may be stalled, be no registration, or use a library, doozer or node up to 1.6.0.";

/** @typedef {{path: string, service: string, hasAddress: boolean, isListed: boolean, isMarked: boolean, isRegistration: boolean}} Instance */
/** @typedef {{find: (path: string) => {file?: {address?: string, checked?: boolean}} | undefined}} Tree */
/** @typedef {{op: string, path: string, rev: number, value?: string, base64?: string}} Step */
/** @typedef {(text: string) => void} Say */

/**
 * Asks, sets the mark of an instance, and waits until its server has confirmed it.
 * @param {Instance} instance
 * @param {Instance[]} all the instances of its service
 * @param {Tree} tree
 * @param {Say} say shows the progress and the outcome
 */
export async function drain(instance, all, tree, say) {
  const { path, service, isListed, hasAddress } = instance;
  const asGood = all.filter((one) => one.hasAddress || !hasAddress); // DNS and templates skip other values
  const other = asGood.find((one) => one.path !== path && one.isListed && !one.isMarked);
  const isLast = isListed && !other;
  const details = ["Callers stop using the instance, and its server keeps running. It stays drained when the server restarts."];
  if (isLast) details.unshift(`This is the last instance of ${service} in rotation that you can see. Callers may find no server.`);

  const reason = new Reason();
  const ttl = element("select", "field");
  ttl.append(...Object.entries(TTLS).map(([label, time]) => new Option(label, time)));
  const field = element("label", "reason-field", "Put it back");
  field.append(ttl);
  const action = isLast ? "Drain the last instance" : "Drain the instance";
  if (!(await confirmAction({ question: `Take ${path} out of rotation?`, details, action, field, reason }))) return;

  const link = { path: LINKS + DRAINED + path, rev: -1 };
  /** @type {Step[]} */
  const steps = [{ op: "set", path: DRAINED + path, rev: -1, value: reason.text }, ttl.value ? { op: "set", ...link, value: `for ${ttl.value}` } : { op: "del", ...link }];
  if (isListed && other) steps.push({ op: "check", path: other.path, rev: -1 }, { op: "check", path: DRAINED + other.path, rev: 0 });
  if (!(await changeMark(instance, tree, steps, reason, say))) return;
  const late = `${path} is not drained yet, and its mark stays.`;
  say(await awaitServer(path, { drained: `${path} is drained.`, missing: `${path} is drained, and no server is registered.` }, late));
}

/**
 * Deletes the mark of an instance, and waits until its server has noticed that.
 * @param {Instance} instance
 * @param {Tree} tree
 * @param {Say} say
 */
export async function undrain(instance, tree, say) {
  const { path } = instance;
  const details = ["Callers use the instance again as soon as it is healthy."];
  if (!(await confirmAction({ question: `Put ${path} back into rotation?`, details, action: "Undrain the instance" }))) return;
  if (!(await changeMark(instance, tree, [{ op: "del", path: DRAINED + path, rev: -1 }], new Reason(), say))) return;
  const outcomes = { listed: `${path} is listed.`, unhealthy: `${path} is not drained, but unhealthy.`, missing: `${path} is not drained, and no server is registered.` };
  say(await awaitServer(path, outcomes, `${path} has no mark, but is still unlisted.`));
}

/**
 * Commits steps, and writes the registration's file again, which wakes its server.
 * @param {Instance} instance as the user has seen it
 * @param {Tree} tree
 * @param {Step[]} steps
 * @param {Reason} reason
 * @param {Say} say
 * @returns {Promise<boolean>} whether that has succeeded
 */
async function changeMark({ path, isListed, isRegistration }, tree, steps, reason, say) {
  const [own, other] = isListed ? [path, UNHEALTHY + path] : [UNHEALTHY + path, path];
  const { address = "", checked = false } = tree.find(own)?.file ?? {};
  try {
    const { rev, bytes } = await read(own);
    /** @type {Step[]} */
    const wake = [{ op: "check", path: own, rev }];
    if (!isListed || !rev) wake.push({ op: "check", path: other, rev: 0 });
    if (bytes && isRegistration) wake.push({ op: "set", path: own, rev, base64: btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join("")) });
    // All steps get the same note. Any note protects the mark from "doozer undrain -host".
    await commit({ note: btoa(checked ? `health-check:${isListed ? "" : address}` : "drained-by-name"), files: [steps, wake] }, reason);
  } catch (err) {
    say(explainWrite(err, "The service has changed meanwhile. Nothing was written."));
    return false;
  }
  say(`Waiting for the server of ${path}…`);
  return true;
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
