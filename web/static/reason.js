// The reason for a change: the field in which the user gives it, its header, and its form in a history.

import { element } from "./line.js";
import { requestWrite } from "./resend.js";
import { printable } from "./value.js";

const LONGEST = 800; // bytes of a reason: client.MaxReason

/** @type {Map<string, string>} the reasons of the writes that have failed, by their actions */
const unused = new Map();

/** The optional field for the reason of one command. */
export class Reason {
  element = element("label", "reason-field", "Reason (optional)");
  /** @type {HTMLInputElement} */
  #field = Object.assign(element("input", "field"), { autocomplete: "off" });
  #isLost = false; // whether a node has made a write without keeping the reason
  #action;
  /** @type {() => unknown} is called when the user presses Enter in the field */
  onEnter = () => undefined;

  /** @param {string} [action] names the action and its path. If the write fails, the next field for it begins with the same text */
  constructor(action = "") {
    this.#action = action;
    this.#field.value = unused.get(action) ?? "";
    this.#field.addEventListener("keydown", (e) => {
      if (e.key !== "Enter" || e.isComposing || e.repeat || e.ctrlKey || e.metaKey) return;
      e.preventDefault(); // the key would also press the button that gets the focus next
      this.onEnter();
    });
    this.#field.addEventListener("input", () => this.#field.setCustomValidity(""));
    this.element.append(this.#field);
  }

  /** @returns {string} */
  get text() {
    // This replaces half a surrogate pair, which encodeURIComponent refuses.
    return new TextDecoder().decode(new TextEncoder().encode(this.#field.value.trim()));
  }

  /**
   * Returns whether a node would accept the length. Otherwise the field says why not, while the user
   * can still shorten the text.
   * @returns {boolean}
   */
  checkLength() {
    const { length } = new TextEncoder().encode(this.text);
    this.#field.setCustomValidity(length > LONGEST ? `The reason has ${length} bytes. The limit is ${LONGEST}.` : "");
    return this.#field.reportValidity();
  }

  /**
   * Is requestWrite with the reason.
   * @param {string} method
   * @param {string} what
   * @param {import("./resend.js").Content} content
   * @returns {Promise<Response>}
   */
  async requestWrite(method, what, content) {
    unused.delete(this.#action);
    const { text } = this;
    if (!text) return requestWrite(method, what, content);
    const headers = { ...content.headers, "Doozer-Reason": encodeURIComponent(text) };
    const answer = await requestWrite(method, what, { ...content, headers }).catch((err) => {
      if (this.#action) unused.set(this.#action, text);
      throw err;
    });
    this.#isLost ||= !answer.headers.has("Doozer-Reason-Kept");
    return answer;
  }

  /**
   * Returns the sentences about the outcome of the writes, with one more if the reason was lost.
   * @param {string} outcome
   * @returns {string}
   */
  addRemark(outcome) {
    const remark = "The reason was not kept: a proxy has removed it, or the cluster's upgrade is not finished.";
    return this.#isLost ? `${outcome} ${remark}`.trimStart() : outcome;
  }
}

/**
 * Returns the reason of a change for a list, or "" if it has none. Invisible characters are escaped.
 * @param {{reason?: string}} change
 * @returns {HTMLElement | string}
 */
export function reasonOf({ reason }) {
  if (!reason) return "";
  const el = element("p", "reason");
  for (const [part, escaped] of printable(reason)) el.append(escaped ? element("span", "esc", part) : part);
  return el;
}
