// A conflict: the file has changed while the user edits it. The user sees both versions, and can choose either.

import { button } from "./button.js";
import { diff } from "./diff.js";
import { element } from "./line.js";
import { written } from "./shown.js";
import { size } from "./value.js";

// now is the file as it was read, and mine is the edited text. over and take are the actions of the buttons.
export function conflict(now, mine, { over, take }) {
  const el = element("section", "conflict");
  const buttons = element("p", "buttons");
  if (now.rev) {
    el.append(element("h3", "", `Meanwhile revision ${now.rev} was written:`), theirs(now, mine));
    buttons.append(button(`Overwrite revision ${now.rev}`, over), button("Discard your edit", take));
  } else {
    el.append(element("h3", "", "The file was deleted meanwhile."));
    buttons.append(button("Create it with your text", over), button("Leave it deleted", take));
  }
  el.append(buttons, element("h3", "", "Your version, which you can still edit:"));
  return el;
}

// The text at the path. Lines that the user's text does not have are marked.
function theirs(now, mine) {
  const el = element("pre", "text");
  el.tabIndex = 0;
  if (now.text === null) {
    el.textContent = `a binary value of ${size(now.bytes.length)}`;
    return el;
  }
  for (const [kind, line] of diff(mine, now.text)) {
    if (kind === "-") continue;
    const part = element("span", kind === "+" ? "new" : "");
    part.append(...written(line));
    el.append(part);
  }
  return el;
}
