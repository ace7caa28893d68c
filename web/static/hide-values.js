// The switch that hides all values, for a shared screen. hide-values.css says which parts of the page those are.

import { withStorage } from "./storage.js";

const NAME = "hide-values"; // of the document's class, and in the browser's storage

/**
 * Makes a button the switch. The browser remembers its state, and other tabs follow it.
 * @param {HTMLElement} toggle
 */
export function hideValuesBy(toggle) {
  /** @param {boolean} isHidden */
  const show = (isHidden) => {
    document.documentElement.classList.toggle(NAME, isHidden);
    toggle.ariaPressed = String(isHidden);
  };
  const recall = () => withStorage((storage) => show(storage.getItem(NAME) === "true"));

  toggle.addEventListener("click", () => {
    const isHidden = toggle.ariaPressed !== "true";
    show(isHidden);
    withStorage((storage) => storage.setItem(NAME, String(isHidden)));
  });
  window.addEventListener("storage", recall);
  recall();
}
