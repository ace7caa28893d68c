// The button "Undo" of a command in the view "Changes".

import { button } from "./button.js";
import { element } from "./line.js";
import { Undo } from "./undoview.js";

/**
 * Returns the cell with the button for the row of a command. The button shows the undo's difference, and
 * asks.
 * @param {HTMLElement} row
 * @param {import("./change-runs.js").Run} run the changes of the command
 * @param {(text: string) => void} say shows the progress and the outcome, which must outlast the row
 * @returns {HTMLElement}
 */
export function undoCell(row, { first, changes, count }, say) {
  const { path, rev, del, time, by } = first;
  const cell = element("span", "back");
  const isExpiry = del && time && !by;
  const isOfSessions = changes.length === count && changes.every((c) => c.ofSession || c.path.startsWith("/ctl/"));
  if (isExpiry || isOfSessions || path.startsWith("/ctl/")) return cell;

  /** @type {Undo | undefined} */
  let undo;
  const open = button("Undo", () => {
    undo ??= new Undo("/", say);
    say("");
    row.append(undo.element);
    undo.takeBack(rev);
  });
  open.title = "shows the difference first, and asks";
  cell.append(open);
  return cell;
}
