// The question before an action that must not happen by mistake.

import { button } from "./button.js";
import { element } from "./line.js";

/**
 * Asks in a dialog, and returns whether the user agrees. Cancel has the focus, so a repeated Enter declines.
 * @param {{question: string, details: string[], action: string}} texts action labels the button that agrees
 * @returns {Promise<boolean>}
 */
export function confirmAction({ question, details, action }) {
  const dialog = element("dialog", "confirm");
  dialog.role = "alertdialog";
  dialog.ariaLabel = question;
  dialog.ariaDescription = details.join(" ");
  // A button can appear under the pointer, and receive the second half of a double click.
  dialog.addEventListener("click", (/** @type {MouseEvent} */ e) => e.detail > 1 && e.stopPropagation(), { capture: true });
  dialog.addEventListener("keydown", (/** @type {Event} */ e) => e.stopPropagation()); // Escape closes only the dialog

  const cancel = button("Cancel", () => dialog.close());
  cancel.autofocus = true;
  const buttons = element("p", "buttons");
  buttons.append(cancel, button(action, () => dialog.close("yes"), "danger"));
  dialog.append(element("h2", "", question), ...details.map((text) => element("p", "", text)), buttons);
  document.body.prepend(dialog);
  dialog.showModal();
  return new Promise((resolve) => {
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(dialog.returnValue === "yes");
    });
  });
}
