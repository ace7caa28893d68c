// The button "Undo" of a command in the view "Changes".

import { button } from "./button.js";
import { attempt } from "./files.js";
import { element } from "./line.js";
import { Undo } from "./undoview.js";

/**
 * Returns the cell with the button for the row of a command. The button shows the undo's difference in
 * the row, and asks. The row then sends the event "undo", so that its list can hold still.
 * @param {HTMLElement} row
 * @param {import("./change-runs.js").Run} run the changes of the command
 * @returns {HTMLElement}
 */
export function undoCell(row, { first, changes, count }) {
  const { path, rev, del, time, by } = first;
  const cell = element("span", "back");
  const isExpiry = del && time && !by;
  const isOfSessions = changes.length === count && changes.every((c) => c.ofSession || c.path.startsWith("/ctl/"));
  if (isExpiry || isOfSessions || path.startsWith("/ctl/")) return cell;

  const notice = element("p", "notice");
  notice.setAttribute("role", "status");
  /** @type {(done: string, act: () => unknown, reason: import("./reason.js").Reason) => Promise<void>} */
  const write = async (done, act, reason) => {
    notice.textContent = reason.addRemark(await attempt(done, act));
  };
  /** @type {Undo | undefined} */
  let undo;
  const open = button("Undo", () => {
    undo ??= new Undo("/", write);
    notice.textContent = "";
    row.append(undo.element, notice);
    row.dispatchEvent(new Event("undo", { bubbles: true }));
    undo.takeBack(rev);
  });
  open.title = "shows the difference first, and asks";
  cell.append(open);
  return cell;
}
