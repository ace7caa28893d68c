// A file of the user's machine as the new value of a path.

import { button } from "./button.js";
import { confirmAction } from "./confirm.js";
import { compared } from "./filehistory.js";
import { checkEdit, explain, read, sentence } from "./files.js";
import { element } from "./line.js";
import { textOf } from "./text.js";
import { size } from "./value.js";

const LARGEST = 2 << 20; // bytes of a value: store.MaxValue
const MOST_SHOWN = 100_000; // bytes of the two values in a difference

/**
 * Returns a button that lets the user choose a file.
 * @param {(file: File) => void} chosen
 * @returns {HTMLElement}
 */
export function uploadButton(chosen) {
  const input = Object.assign(element("input"), { type: "file", hidden: true });
  input.addEventListener("change", () => {
    if (input.files.length > 0) chosen(input.files[0]);
    input.value = ""; // so that the same file can be chosen again
  });
  const el = element("span");
  el.append(button("Upload", () => input.click()), input);
  return el;
}

/**
 * Shows what an upload would change, with the editor's check, and asks. Returns the value and the revision that it replaces; or
 * else a sentence that says why not, which is empty if the user declines.
 * @param {string} path
 * @param {File} file
 * @param {import("./reason.js").Reason} reason
 * @returns {Promise<{bytes: Uint8Array, rev: number} | string>}
 */
export async function confirmUpload(path, file, reason) {
  if (file.size > LARGEST) return `${file.name} is larger than ${size(LARGEST)}, the limit of a value. Nothing was written.`;
  const content = await file.arrayBuffer().catch(() => null);
  if (!content) return `The browser cannot read ${file.name}. Nothing was written.`;
  const bytes = new Uint8Array(content);
  try {
    const now = await read(path);
    if (now.entries) return `${path} is a directory. Nothing was written.`;
    const { warning, notice } = await checkEdit(path, bytes, new AbortController().signal);
    const isShort = bytes.length + (now.bytes?.length ?? 0) <= MOST_SHOWN;
    const agrees = await confirmAction({
      question: `${now.rev ? "Replace" : "Create"} ${path}?`,
      details: [`Its new value is ${file.name} (${size(bytes.length)}).`, ...(notice ? [sentence(notice)] : [])],
      warnings: warning ? [sentence(warning)] : [],
      preview: isShort ? compared(now, { rev: -1, text: textOf(bytes) }) : element("p", "quiet", "The difference is too long to show."),
      action: warning ? "Upload anyway" : "Upload the file",
      reason,
    });
    return agrees ? { bytes, rev: now.rev } : "";
  } catch (/** @type {any} */ err) {
    return `${err.error === "BAD_PATH" ? "" : `${path}: `}${explain(err)} Nothing was written.`; // that error names the path
  }
}
