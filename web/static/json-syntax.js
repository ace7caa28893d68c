// Finds the line of an error in JSON, which the messages of JSON.parse often lack. strictjson.CheckSyntax has the same
// rule in Go, and a file of cases for both.

// A string, a number, a word, or any other character but white space.
const TOKENS = /"[^"\\\n]*(?:\\.[^"\\\n]*)*"|[\w.+-]+|[^ \t\r\n]/g;

/**
 * Returns the line of the first error in a text, from 1, or 0 if the text is one JSON value.
 * @param {string} text
 * @returns {number}
 */
export function lineOfError(text) {
  if (parses(text)) return 0;
  /** @type {string[]} */
  const closers = []; // of the open objects and arrays
  let expected = "value"; // or "key", ":" or ","
  let previous = "";
  let offset = 0;
  for (const { 0: token, index } of text.matchAll(TOKENS)) {
    const closer = closers.at(-1);
    offset = index;
    if (token === closer && (expected === "," || previous === "{" || previous === "[")) {
      closers.pop();
      expected = ",";
    } else if (expected === "value" && (token === "{" || token === "[")) {
      closers.push(token === "{" ? "}" : "]");
      expected = token === "{" ? "key" : "value";
    } else if (expected === "value" && parses(token)) expected = ",";
    else if (expected === "key" && token.startsWith('"') && parses(token)) expected = ":";
    else if (expected === ":" && token === ":") expected = "value";
    else if (expected === "," && token === "," && closer) expected = closer === "}" ? "key" : "value";
    else break;
    previous = token;
  }
  return text.slice(0, offset).split("\n").length;
}

/**
 * Whether a text is one JSON value.
 * @param {string} text
 * @returns {boolean}
 */
function parses(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
