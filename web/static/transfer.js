// Copying or moving a file or a directory. The node plans that as "doozer cp" and "doozer mv" do.

import { getJSON, request } from "./api.js";
import { button } from "./button.js";
import { openDialog, warningsOf } from "./confirm.js";
import { explain, explainWrite, read } from "./files.js";
import { element } from "./line.js";
import { resolvePath } from "./path.js";
import { showMore } from "./show-more.js";
import { difference } from "./shown.js";
import { commit, some, statesOf, willExpire } from "./undo.js";
import { plural } from "./value.js";
import { countFollowers } from "./watchers.js";

const MOST = 20; // differences that a preview shows at first, and for each click

/** @typedef {{op: string, path: string, rev: number, base64: string}} Step */
/** @typedef {{count: number, first?: string}} Paths */
/** @typedef {{rev: number, to: string, sessions: Paths, expiring?: Paths, mayHide?: boolean, files: Step[][]}} Plan */

/**
 * What the user asks for.
 * @typedef {object} Transfer
 * @property {"Copy" | "Move" | "Rename"} verb
 * @property {string} from
 * @property {string} to the path that the field has at first
 * @property {import("./reason.js").Reason} reason
 */

/**
 * Asks for the new path, and shows what would be written. Returns the answer of /v1/transfer-plan to
 * which the user agrees, or null.
 * @param {Transfer} transfer
 * @param {boolean} isPartial whether the directory is likely to hide files, for a node that does not tell
 * @returns {Promise<Plan | null>}
 */
export function askForTransfer({ verb, from, to, reason }, isPartial) {
  const plain = { autocapitalize: "off", autocomplete: "off", spellcheck: false };
  const field = Object.assign(element("input", "field"), { value: to, required: true, ...plain });
  const label = element("label", "", "New path");
  const preview = Object.assign(element("div", "preview"), { role: "status" });
  const warnings = element("div", "warnings");
  const buttons = element("p", "buttons");
  const form = element("form");
  const cancel = button("Cancel", () => dialog.close());
  label.append(field);
  form.append(label); // as its only field, the path submits it on Enter
  const dialog = openDialog(`${verb} ${from}`, [form, preview, reason.element, warnings, buttons]);
  dialog.classList.add("panel");
  const dir = from.slice(0, from.lastIndexOf("/") + 1);
  field.setSelectionRange(to.lastIndexOf("/") + 1, to.length);

  /** @type {Plan | null} */
  let agreed = null;
  let planning = new AbortController();

  // A plan is only for the path that was in the field.
  function dropPlan() {
    planning.abort();
    preview.replaceChildren();
    warnings.replaceChildren();
    reason.onEnter = () => form.requestSubmit();
    buttons.replaceChildren(cancel, button("Preview", () => form.requestSubmit(), "primary"));
  }

  /**
   * @param {AbortSignal} signal
   * @param {string} exposure the warning that others can then read files which their rules deny, if the user accepts that
   */
  async function showPlan(signal, exposure) {
    const target = resolvePath(dir, field.value.trim());
    const query = { from, to: target, move: Number(verb !== "Copy"), expose: Number(exposure !== "") };
    /** @type {Plan} */
    const plan = await (await request("GET", "transfer-plan", { query, signal, mayPrompt: true })).json(); // it needs a login that writes
    const writes = plan.files.flatMap((steps) => steps.find(({ op }) => op === "set") ?? []);
    const replaced = writes.filter(({ rev }) => rev > 0);
    const list = await listWrites(plan, [...replaced, ...writes.filter(({ rev }) => !rev)], signal);
    const followers = verb !== "Copy" && plan.files.length > 0 ? await countFollowers(from, verb === "Move") : { details: [], warnings: [] };
    signal.throwIfAborted();
    preview.replaceChildren(element("p", "", plan.files.length > 0 ? "One transaction writes:" : "There is nothing to write."), ...list);
    preview.append(...followers.details.map((text) => element("p", "", text)));
    warnings.replaceChildren(...warningsOf([exposure, ...notesOf(plan, isPartial), ...followers.warnings].filter(Boolean)));
    if (plan.files.length === 0) return;

    const agree = () => {
      if (!reason.checkLength()) return;
      agreed = plan;
      dialog.close();
    };
    reason.onEnter = agree;
    const action = `${verb} ${plural(plan.files.length, "file")}`;
    buttons.replaceChildren(cancel, replaced.length > 0 ? button(`${action}, and replace ${replaced.length}`, agree, "danger") : button(action, agree, "primary"));
  }

  /** @param {any} err why the node has made no plan */
  function showRefusal(err) {
    const exposes = err.error === "REV_MISMATCH";
    const exposure = `This could expose a forbidden file: ${err.detail}.`;
    preview.replaceChildren(element("p", "notice", exposes ? exposure : explain(err)));
    if (!exposes) return;
    const accept = () => askForPlan(exposure);
    buttons.replaceChildren(cancel, button("Expose the files, and preview", accept, "danger"));
  }

  /** @param {string} exposure */
  function askForPlan(exposure) {
    field.focus();
    dropPlan();
    planning = new AbortController();
    const { signal } = planning;
    showPlan(signal, exposure).catch((err) => signal.aborted || showRefusal(err));
  }

  dropPlan();
  field.addEventListener("input", dropPlan);
  form.addEventListener("submit", (/** @type {Event} */ e) => {
    e.preventDefault();
    askForPlan("");
  });
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      planning.abort();
      resolve(agreed);
    });
  });
}

/**
 * Writes a plan, and returns whether that is known to have succeeded, with sentences about the outcome.
 * @param {Transfer} transfer
 * @param {Plan} plan
 * @returns {Promise<{isDone: boolean, said: string}>}
 */
export async function commitTransfer({ verb, from, reason }, plan) {
  try {
    const rev = await commit(plan, reason);
    const done = `${verb === "Copy" ? "Copied" : "Moved"} ${plural(plan.files.length, "file")} from ${from}.`;
    const left = verb === "Move" ? await nameLeftBehind(from, plan.rev, rev) : "";
    return { isDone: true, said: reason.addRemark(`${done} ${left}`.trimEnd()) };
  } catch (/** @type {any} */ err) {
    const changed = err.error === "REV_MISMATCH" ? await nameChanged(err.path) : "";
    return { isDone: false, said: explainWrite(err, changed) };
  }
}

/**
 * Names the file that has made a plan fail, and that file's author.
 * @param {string | undefined} path
 * @returns {Promise<string>}
 */
async function nameChanged(path) {
  const now = path ? await read(path).catch(() => null) : null;
  return `${path ?? "A file"} was changed${now?.by ? ` by ${now.by}` : ""} after the preview. Nothing was written.`;
}

/**
 * Names the files that were written after the preview of a move, and are still in its source; or
 * returns "".
 * @param {string} from
 * @param {number} planned the revision of the preview
 * @param {number} moved the revision of the move
 * @returns {Promise<string>}
 */
async function nameLeftBehind(from, planned, moved) {
  const paths = [];
  try {
    let after = "";
    do {
      /** @type {{files: {path: string, rev: number}[], next: string}} */
      const page = await getJSON("walk", { glob: `${from}/**`, at: moved, after });
      paths.push(...page.files.filter(({ rev }) => rev > planned).map(({ path }) => path));
      after = page.next;
    } while (after);
  } catch (err) {
    return `It is not known whether newer files are left there. ${explain(err)}`;
  }
  if (paths.length === 0) return "";
  return `Written after the preview, and not moved: ${some({ first: paths[0], count: paths.length })}.`;
}

/**
 * What the user has to know before the answer.
 * @param {Plan} plan
 * @param {boolean} isPartial
 * @returns {string[]}
 */
function notesOf({ sessions, expiring, mayHide }, isPartial) {
  return [
    willExpire({ expiring }),
    sessions.count > 0 ? `Files of sessions are left out: ${some(sessions)}.` : "",
    (mayHide ?? isPartial) ? "Files that you may not read are left out, if there are any." : "",
  ];
}

/**
 * Lists the written files, the replaced ones with their differences.
 * @param {Plan} plan
 * @param {Step[]} writes the replaced files first
 * @param {AbortSignal} signal
 * @returns {Promise<(HTMLElement | string)[]>}
 */
async function listWrites(plan, writes, signal) {
  const items = writes.map((write) => {
    const item = element("li");
    item.append(element("code", "", write.path), element("span", "quiet", write.rev ? " replaced" : " new"));
    return item;
  });
  const replaced = writes.filter(({ rev }) => rev > 0);

  /** @param {number} from */
  async function addDifferences(from) {
    const states = await Promise.all(replaced.slice(from, from + MOST).map((write) => statesOf(plan, write, signal)));
    for (const [i, { is, was }] of states.entries()) {
      if (typeof is?.text === "string" && typeof was?.text === "string" && is.text !== was.text) items[from + i].append(difference(is.text, was.text));
    }
  }

  await addDifferences(0);
  const list = element("ul");
  list.append(...items);
  return [list, showMore(replaced.length, MOST, addDifferences)];
}
