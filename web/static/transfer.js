// The dialog that copies or moves a file or a directory. The node plans that as "doozer cp" and "doozer mv" do.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { openDialog } from "./confirm.js";
import { explain } from "./files.js";
import { element } from "./line.js";
import { difference } from "./shown.js";
import { statesOf } from "./undo.js";
import { plural } from "./value.js";

const MOST = 20; // differences in a preview

/** @typedef {{op: string, path: string, rev: number, base64: string}} Step */
/** @typedef {{rev: number, to: string, sessions: {count: number, first?: string}, files: Step[][]}} Plan of /v1/transfer-plan */

/**
 * Asks for the new path, and shows what would be written. Returns the plan to which the user agrees, or null.
 * @param {"Copy" | "Move" | "Rename"} verb
 * @param {string} from
 * @param {boolean} isPartial whether the directory can have files that the user may not read
 * @returns {Promise<Plan | null>}
 */
export function askForTransfer(verb, from, isPartial) {
  const field = Object.assign(element("input", "field"), { value: from, required: true, autocapitalize: "off", autocomplete: "off", spellcheck: false });
  const label = element("label", "", "New path");
  const preview = Object.assign(element("div", "preview"), { role: "status" });
  const buttons = element("p", "buttons");
  const form = element("form");
  const cancel = button("Cancel", () => dialog.close());
  label.append(field);
  form.append(label, preview, buttons);
  const dialog = openDialog(`${verb} ${from}`, [form]);
  dialog.classList.add("panel");
  const dir = from.slice(0, from.lastIndexOf("/") + 1);
  field.setSelectionRange(dir.length, from.length);

  /** @type {Plan | null} */
  let agreed = null;
  let planning = new AbortController();

  // A plan is only for the path that was in the field.
  function dropPlan() {
    planning.abort();
    preview.replaceChildren();
    buttons.replaceChildren(cancel, element("button", "primary", "Preview"));
  }

  /** @param {AbortSignal} signal */
  async function showPlan(signal) {
    const typed = field.value.trim().normalize("NFC");
    /** @type {Plan} */
    const plan = await getJSON("transfer-plan", { from, to: typed.startsWith("/") ? typed : dir + typed, move: Number(verb !== "Copy") }, signal);
    const writes = plan.files.flatMap((steps) => steps.find(({ op }) => op === "set") ?? []);
    const replaced = writes.filter(({ rev }) => rev > 0);
    const list = await listWrites(plan, [...replaced, ...writes.filter(({ rev }) => !rev)], signal);
    signal.throwIfAborted();
    preview.replaceChildren(...notesOf(plan, isPartial).map((note) => element("p", "", note)), list);
    if (plan.files.length === 0) return;

    const agree = () => {
      agreed = plan;
      dialog.close();
    };
    const action = `${verb} ${plural(plan.files.length, "file")}`;
    buttons.replaceChildren(cancel, replaced.length > 0 ? button(`${action}, and replace ${replaced.length}`, agree, "danger") : button(action, agree, "primary"));
  }

  dropPlan();
  field.addEventListener("input", dropPlan);
  form.addEventListener("submit", (/** @type {Event} */ e) => {
    e.preventDefault();
    field.focus();
    dropPlan();
    planning = new AbortController();
    const { signal } = planning;
    showPlan(signal).catch((err) => signal.aborted || preview.replaceChildren(element("p", "notice", explain(err))));
  });
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      planning.abort();
      resolve(agreed);
    });
  });
}

/**
 * What the user has to know before the answer.
 * @param {Plan} plan
 * @param {boolean} isPartial
 * @returns {string[]}
 */
function notesOf({ files, sessions: { count, first } }, isPartial) {
  return [
    count > 0 ? `Files of sessions are left out: ${first}${count > 1 ? ` and ${count - 1} more` : ""}.` : "",
    isPartial ? "Files that you may not read are left out, if there are any." : "",
    files.length > 0 ? "One transaction writes:" : "There is nothing to write.",
  ].filter(Boolean);
}

/**
 * Lists the written files, the first replaced ones with their differences.
 * @param {Plan} plan
 * @param {Step[]} writes
 * @param {AbortSignal} signal
 * @returns {Promise<HTMLElement>}
 */
async function listWrites(plan, writes, signal) {
  const items = writes.map(async (write, i) => {
    const item = element("li");
    item.append(element("code", "", write.path), element("span", "quiet", write.rev ? " replaced" : " new"));
    if (write.rev && i < MOST) {
      const { is, was } = await statesOf(plan, write, signal);
      if (typeof is?.text === "string" && typeof was?.text === "string" && is.text !== was.text) item.append(difference(is.text, was.text));
    }
    return item;
  });
  const list = element("ul");
  list.append(...(await Promise.all(items)));
  return list;
}
