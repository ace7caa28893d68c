// The question before an action that must not happen by mistake.

import { button } from "./button.js";
import { isClusterDown, NO_QUORUM } from "./failure.js";
import { element } from "./line.js";

/**
 * Shows a modal dialog, which is removed when it closes. The browser then returns the focus to the
 * button that opened it. If that is gone, its part of the page gets the focus.
 * @param {string} title
 * @param {(HTMLElement | string)[]} content
 * @returns {HTMLDialogElement}
 */
export function openDialog(title, content) {
  const part = document.activeElement?.closest("[tabindex]");
  const dialog = element("dialog", "confirm");
  dialog.ariaLabel = title;
  // A button can appear under the pointer, and receive the second half of a double click.
  dialog.addEventListener("click", (/** @type {MouseEvent} */ e) => e.detail > 1 && e.stopPropagation(), { capture: true });
  dialog.addEventListener("keydown", (/** @type {Event} */ e) => e.stopPropagation()); // Escape closes only the dialog
  dialog.addEventListener("close", () => {
    dialog.remove();
    if (document.activeElement === document.body && part instanceof HTMLElement) part.focus({ preventScroll: true });
  });
  dialog.append(element("h2", "", title), ...content);
  document.body.prepend(dialog);
  dialog.showModal();
  return dialog;
}

/**
 * Returns the elements for the warnings of a dialog, with one more while the cluster is down.
 * @param {string[]} warnings
 * @returns {HTMLElement[]}
 */
export function warningsOf(warnings) {
  return (isClusterDown() ? [...warnings, NO_QUORUM] : warnings).map((text) => element("p", "warning", text));
}

/**
 * Asks in a dialog, and returns whether the user agrees. Cancel has the focus, so a repeated Enter declines.
 * @param {object} content
 * @param {string} content.question
 * @param {string[]} content.details
 * @param {string[]} [content.warnings] stand out, directly above the buttons
 * @param {string} content.action the label of the button that agrees
 * @param {HTMLElement} [content.preview] for all that can be long: it scrolls, so that the rest stays in view
 * @param {HTMLElement} [content.field] a further input
 * @param {import("./reason.js").Reason} [content.reason]
 * @returns {Promise<boolean>}
 */
export function confirmAction({ question, details, warnings = [], action, preview, field, reason }) {
  const cancel = button("Cancel", () => dialog.close());
  cancel.autofocus = true;
  const buttons = element("p", "buttons");
  const agree = () => (!reason || reason.checkLength()) && dialog.close("yes");
  if (reason) reason.onEnter = agree;
  buttons.append(cancel, button(action, agree, "danger"));
  preview?.classList.add("preview");
  const paragraphs = details.map((text) => element("p", "", text));
  const risks = element("div", "warnings");
  const marked = warningsOf(warnings);
  risks.append(...marked);
  const dialog = openDialog(question, [...paragraphs, preview ?? "", reason?.element ?? "", field ?? "", risks, buttons]);
  dialog.classList.toggle("panel", Boolean(preview));
  dialog.role = "alertdialog";
  dialog.ariaDescription = [...marked.map((el) => el.textContent), ...details].join(" ");
  return new Promise((resolve) => dialog.addEventListener("close", () => resolve(dialog.returnValue === "yes")));
}
