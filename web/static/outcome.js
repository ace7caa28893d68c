// The message about a write. What it says about an outage ends when the cluster works again.

import { CANNOT_WRITE, isClusterUp, NO_ANSWER, NO_QUORUM, OUTCOME_UNKNOWN } from "./failure.js";

const LINGER = 5_000; // ms for the user to read the message, and for the banner to notice the outage
const TICK = 1_000; // ms between two looks at the banner after that

const CAUSES = [NO_QUORUM, NO_ANSWER, CANNOT_WRITE];

/** @type {WeakMap<Element, ReturnType<typeof setTimeout>>} */
const timers = new WeakMap();

/**
 * Shows a message. If it is about an outage, it ends with that outage. That suits a view whose rows show the outcome anyway.
 * @param {Element} el
 * @param {string} text
 */
export function showOutcome(el, text) {
  showUntilRecovery(el, text, [...CAUSES, OUTCOME_UNKNOWN].some((part) => text.includes(part)) ? "" : text);
}

/**
 * Shows a message that the user still needs after an outage. Only its sentence about the cause ends then.
 * @param {Element} el
 * @param {string} text
 */
export function showLastingOutcome(el, text) {
  showUntilRecovery(el, text, CAUSES.reduce((rest, cause) => rest.replace(cause, "").trim(), text));
}

/**
 * @param {Element} el
 * @param {string} text
 * @param {string} later replaces the text once the cluster works, unless the element has another text by then
 */
function showUntilRecovery(el, text, later) {
  clearTimeout(timers.get(el));
  if (el.textContent !== text) el.textContent = text;
  const look = () => {
    if (el.textContent !== text) return;
    if (isClusterUp()) el.textContent = later;
    else timers.set(el, setTimeout(look, TICK));
  };
  if (later !== text) timers.set(el, setTimeout(look, LINGER));
}
