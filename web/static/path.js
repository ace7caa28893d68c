// The rules for paths, so that the page can say which one a path breaks. store/path.go has all of them.

import { ApiError } from "./api.js";

// The node decides about characters that this browser does not know, and about letters that look like others.
const FORBIDDEN = /[^\p{L}\p{M}\p{Nd}\p{Cn}._\-:@%+,/]/u;
const ALLOWED = "Names can have letters, digits and the characters . - _ : @ % + and comma";

/**
 * Throws the error BAD_PATH, with the cause, if no node would accept a path.
 * @param {string} path begins with a slash
 */
export function checkPath(path) {
  const [character] = FORBIDDEN.exec(path) ?? [];
  let why = "";
  if (character) why = `it has ${nameCharacter(character)}. ${ALLOWED}`;
  else if (path.includes("//")) why = "it has two slashes in a row";
  else if (path !== "/" && path.endsWith("/")) why = "it ends with a slash";
  if (why) throw new ApiError(400, "BAD_PATH", why);
}

/**
 * Returns the path that a user means by a text. In a relative path, "." and ".." are directories, as in a shell. Only a full path
 * can have them as names.
 * @param {string} dir ends with a slash
 * @param {string} text
 * @returns {string}
 */
export function resolvePath(dir, text) {
  const typed = text.normalize("NFC");
  if (typed.startsWith("/")) return typed;
  const names = dir.split("/").slice(1, -1);
  for (const name of typed.replace(/(^|\/)\.\.?$/, "$&/").split("/")) {
    if (name === "..") names.pop();
    else if (name !== ".") names.push(name);
  }
  return `/${names.join("/")}`;
}

/**
 * Beyond ASCII a character gets its number, because it can be invisible or look like an allowed one.
 * @param {string} character
 * @returns {string}
 */
function nameCharacter(character) {
  if (character === " ") return "a space";
  if (/[!-~]/.test(character)) return `the character “${character}”`;
  const number = `U+${character.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}`;
  return /[\p{C}\p{Z}]/u.test(character) ? `the invisible character ${number}` : `the character “${character}” (${number})`;
}
