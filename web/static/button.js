// Buttons.

import { element } from "./line.js";

// A button of the class "danger" ignores the second half of a double click, because the first half may have put it there.
export function button(label, act, className = "") {
  const el = element("button", className, label);
  el.type = "button";
  el.addEventListener("click", (e) => {
    if (className !== "danger" || e.detail < 2) act(e);
  });
  return el;
}
