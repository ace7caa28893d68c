// The end of a preview that has more differences than it shows at first.

import { button } from "./button.js";
import { explain } from "./files.js";
import { element } from "./line.js";
import { plural } from "./value.js";

/**
 * Returns a line that counts the differences which are not shown yet, with a button for the next ones; or "" if there are none.
 * @param {number} total
 * @param {number} step how many are shown at first, and for each click
 * @param {(from: number) => Promise<unknown>} show adds the next ones, beginning with an index
 * @returns {HTMLElement | string}
 */
export function showMore(total, step, show) {
  if (total <= step) return "";
  let shown = step;
  let isBusy = false;
  const count = element("span", "quiet");
  const tell = (problem = "") => count.replaceChildren(`${problem}And ${plural(total - shown, "more difference")}. `);
  const line = Object.assign(element("p", "more"), { tabIndex: -1 });

  async function showNext() {
    if (isBusy) return;
    isBusy = true;
    try {
      await show(shown);
      shown += step;
      if (shown < total) return tell();
      if (line.contains(document.activeElement)) line.focus();
      line.replaceChildren();
    } catch (err) {
      tell(`${explain(err)} `);
    } finally {
      isBusy = false;
    }
  }

  tell();
  line.append(count, button("Show more", showNext));
  return line;
}
