// Giving one file an earlier value again. The node plans that as "doozer undo -r" does, so the TTL of that time returns too.

import { confirmAction } from "./confirm.js";
import { compareStates, planUndo, Refusal, statesOf } from "./undo.js";
import { nameRevision } from "./value.js";

/** @typedef {{op: string, path: string, base64?: string}} Step */

/**
 * Shows what would change, and asks. Returns the transaction to which the user agrees, or null.
 * @param {string} path
 * @param {import("./change-runs.js").Change} change the one that has written the value
 * @param {import("./reason.js").Reason} reason
 * @returns {Promise<{files: Step[][]} | null>}
 */
export async function confirmRestore(path, change, reason) {
  const plan = await planUndo({ path, to: change.rev });
  const [write, ...others] = plan.writes;
  if (!write) throw new Refusal("The file has that value already.");
  if (write.path !== path || write.movedFrom || others.length > 0) throw new Refusal("This path has become a directory meanwhile.");
  if (write.op !== "set") throw new Refusal("That value belonged to a session, and cannot be restored."); // the plan deletes the file

  const [transaction] = plan.transactions;
  /** @type {Step | undefined} */
  const link = transaction.files.flat().find((/** @type {Step} */ step) => step.path === `/ctl/link${path}`);
  const warnings = [];
  if (link?.op === "set") warnings.push(`The file had a TTL of ${atob(link.base64 ?? "").replace(/^\D+/, "")} then. It gets that TTL again, and will expire.`);
  if (link?.op === "del") warnings.push("The file had no TTL then. It loses its TTL, and will not expire.");
  const agrees = await confirmAction({
    question: `Restore ${path}?`,
    details: [`The file gets the value of ${nameRevision(change)} again.`],
    preview: compareStates(await statesOf(plan, write)),
    warnings,
    action: "Restore the file",
    reason,
  });
  return agrees ? transaction : null;
}
