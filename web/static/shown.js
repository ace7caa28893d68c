// Texts and their differences as elements of the page. The text of these elements is exactly the stored one.

import { diff } from "./diff.js";
import { element } from "./line.js";
import { printable } from "./value.js";

const AROUND = 3; // lines shown around a change

// A text with its line breaks. Invisible characters are escaped, and a line feed at the end is marked.
export function written(text) {
  const body = text.endsWith("\n") ? text.slice(0, -1) : text;
  const parts = printable(body, "\n\t").map(([part, escaped]) => (escaped ? element("span", "esc", part) : part));
  return body === text ? parts : [...parts, element("span", "feed", "\n")];
}

// The difference between two texts, with some lines around each change. If one line replaced another, the part that
// differs stands out.
export function difference(before, after) {
  const steps = diff(before, after);
  const near = new Set();
  steps.forEach(([kind], at) => {
    for (let i = at - AROUND; kind !== " " && i <= at + AROUND; i++) near.add(i);
  });
  const marked = before !== "" && after !== "" && before.endsWith("\n") !== after.endsWith("\n");
  const out = element("pre", "diff stored");
  let left = 0;
  steps.forEach((step, at) => {
    if (!near.has(at)) {
      left++;
      return;
    }
    if (left > 0) out.append(leftOut(left));
    left = 0;
    out.append(line(step, twin(steps, at), marked));
  });
  if (left > 0) out.append(leftOut(left));
  return out;
}

function leftOut(lines) {
  return element("span", "left-out", `${lines} ${lines === 1 ? "line" : "lines"} unchanged`);
}

const NAMES = { "-": "old", "+": "new", " ": "same" };

function line([kind, text], other, marked) {
  const el = element("span", NAMES[kind]);
  el.dataset.kind = kind;
  const feed = text.endsWith("\n");
  const body = feed ? text.slice(0, -1) : text;
  const [head, middle, tail] = other === null ? [body, "", ""] : apart(body, other.replace(/\n$/, ""));
  el.append(...written(head));
  if (middle) {
    const differs = element("em");
    differs.append(...written(middle));
    el.append(differs);
  }
  el.append(...written(tail));
  if (marked && feed && kind !== " ") el.append(element("span", "feed"));
  return el;
}

// The line that replaced this one, or was replaced by it, if a single line replaced a single line; else null.
function twin(steps, at) {
  const kind = steps[at][0];
  const other = { "-": at + 1, "+": at - 1 }[kind];
  if (other === undefined) return null;
  const around = steps.slice(Math.max(0, Math.min(at, other) - 1), Math.max(at, other) + 2).filter(([k]) => k !== " ");
  return around.length === 2 && around[0][0] === "-" && around[1][0] === "+" ? steps[other]?.[1] ?? null : null;
}

// Splits a line into the beginning that it shares with the other line, its own part, and the end that both share.
function apart(text, other) {
  const a = Array.from(text); // by character, because half a character cannot be shown
  const b = Array.from(other);
  const most = Math.min(a.length, b.length);
  let head = 0;
  while (head < most && a[head] === b[head]) head++;
  let tail = 0;
  while (tail < most - head && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  if (head + tail < a.length / 3) return [text, "", ""]; // too different to compare
  return [a.slice(0, head), a.slice(head, a.length - tail), a.slice(a.length - tail)].map((part) => part.join(""));
}
