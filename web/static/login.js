// The login of the page, as the stream reports it, and the way to another one.

import { getJSON, request } from "./api.js";
import { button } from "./button.js";
import { kindOf } from "./failure.js";

const PATIENCE = 3_000; // ms that an answer may take

export const login = {
  /** The name of the user; "" with a secret of the cluster, or with none. */
  user: "",
  /** Whether the user has rules, and is no administrator. */
  isRestricted: false,
  /** Whether the page has the secret that only reads. */
  isReader: false,
};

/**
 * Returns a button that makes the browser ask for a password. The page stays, with its unsaved edits.
 * @param {string} label
 * @param {string} what a route below /v1 that the present login may not read
 * @param {() => void} [done] is called when the browser has stopped asking
 * @returns {HTMLElement}
 */
export function loginButton(label, what, done = () => undefined) {
  return button(label, () => request("GET", what, { mayPrompt: true }).then(done, done), "primary login");
}

/**
 * Returns whether it is worth opening a stream that was refused. A browser sends a password by itself only below the directory at
 * which it has asked for it, which is /v1 after a second login. A challenge at the page's own address extends that to the stream,
 * without a prompt.
 * @returns {Promise<boolean>}
 */
export async function renewStreamLogin() {
  if (document.body.dataset.health === "logged out") return false; // each attempt would be a line in the audit log
  const kind = await getJSON("health", {}, AbortSignal.timeout(PATIENCE)).then(() => "", kindOf);
  if (kind === "") await fetch("./", { method: "HEAD", signal: AbortSignal.timeout(PATIENCE) }).catch(() => undefined);
  return kind !== "login";
}
