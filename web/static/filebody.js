// The content of a path, as the file panel shows it.

import { urlOf } from "./api.js";
import { button } from "./button.js";
import { place } from "./files.js";
import { element } from "./line.js";
import { written } from "./shown.js";
import { prettyJSON } from "./text.js";
import { timeLeft } from "./timeleft.js";
import { ago, hexDump, size } from "./value.js";

const MOST = 128 << 10; // characters of a value shown at once; a browser takes long to lay out more

// A file's whole value: as text, with JSON spread over lines if spread is true, or as a hex dump.
export function valueOf({ bytes, text }, spread) {
  const el = element("div", "value-of");
  const pre = element("pre", "text stored");
  pre.tabIndex = 0; // so that the keyboard can scroll it
  el.append(pre);
  if (text === null) {
    pre.className = "dump stored";
    pre.textContent = hexDump(bytes);
    return el;
  }
  const show = (text) => {
    pre.replaceChildren(...written(text.slice(0, MOST)));
    el.querySelector(".rest")?.remove();
    if (text.length > MOST) el.append(rest(text, () => pre.replaceChildren(...written(text))));
  };
  show(text);
  if (text === "") el.replaceChildren(element("p", "quiet", "The file is empty."));
  const pretty = text.length <= MOST ? prettyJSON(text) : null;
  if (pretty !== null && pretty !== text.trimEnd()) el.prepend(toggle("Pretty-print JSON", spread, (on) => show(on ? pretty : text)));
  return el;
}

function rest(text, showAll) {
  const el = element("p", "rest", `Only the beginning is shown, of ${text.length.toLocaleString("en")} characters. `);
  el.append(button("Show all", () => (showAll(), el.remove())));
  return el;
}

// A button that is on or off. act receives the new state.
function toggle(label, on, act) {
  const set = (to) => {
    on = to;
    el.ariaPressed = on;
    act(on);
  };
  const el = button(label, () => set(!on), "toggle");
  set(on);
  return el;
}

// How many entries a directory has.
export function entriesOf({ entries, more }) {
  const many = `${more ? "more than " : ""}${entries.length.toLocaleString("en")}`;
  return element("p", "quiet", `A directory with ${many} ${entries.length === 1 ? "entry" : "entries"}.`);
}

// A line about the content of a path, now or at a past revision.
export function factsOf({ rev, past, bytes, entries, fixed, lifetime, isLaterDir }) {
  if (entries) return "";
  if (rev) return `revision ${rev}, ${size(bytes.length)}${lifetime ? `, ${timeLeft(lifetime)}` : ""}${fixed ? ", read only" : ""}`;
  if (past) return isLaterDir ? "This directory did not exist at that time." : "There was no file here at that time.";
  return fixed ? "There is no file here, and you may not create it." : "There is no file here.";
}

// A line about the last change of a file. The file itself has that, also if the history no longer does.
export function lastChangeOf({ time, by, deleted }) {
  if (deleted) return "What was here has been deleted.";
  return time ? `changed ${ago(time)}${by ? ` by ${by}` : ""}` : "";
}

// A link that makes the browser save a file's value.
export function download(path, past) {
  const link = element("a", "button", "Download");
  link.href = urlOf(place(path), { at: past });
  link.download = path.split("/").at(-1);
  return link;
}
