// Paths that users type. Only the node decides whether a path is valid.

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
