// The actions for a directory: download and deletion.

import { getJSON, request } from "./api.js";
import { confirmAction } from "./confirm.js";
import { element } from "./line.js";
import { changesOf } from "./log.js";
import { commit } from "./undo.js";
import { plural } from "./value.js";
import { countFollowers } from "./watchers.js";

const KEEP = 60_000; // ms for the browser to begin saving a download

/** The warning for each value of a plan's undoBy that needs one. */
const UNDO_LIMITS = {
  page: "",
  command: "This page cannot undo the deletion of so many files. Only doozer undo can, while the history or a journal has them.",
  nothing: "This deletion cannot be undone: it is larger than the history, and the node has no journal. Save a copy first.",
};

/** @typedef {import("./reason.js").Reason} Reason */
/** @typedef {import("./watchers.js").Followers} Followers */

/**
 * Makes the browser save the files below a directory, and returns the name of the download. A plain link could not
 * explain an error.
 * @param {string} path
 * @param {number} past a revision, or 0 for the present
 * @returns {Promise<string>}
 */
export async function downloadDirectory(path, past) {
  const answer = await request("GET", "export", { query: { path, at: past, local: 1 } });
  const link = element("a");
  link.href = URL.createObjectURL(await answer.blob());
  link.download = `${path.slice(1).replace(/[/:]/g, "-") || "all"}.jsonl`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), KEEP);
  return link.download;
}

/**
 * The answer of /v1/deletion-plan, with the directory's path and the programs that follow it.
 * @typedef {{path: string, rev: number, count: number, sessions: number, tag: string, undoBy: keyof typeof UNDO_LIMITS, followers?: Followers}} Plan
 */

/**
 * Asks the node what the deletion of a directory would remove.
 * @param {string} path
 * @returns {Promise<Plan>}
 */
export async function planDeletion(path) {
  const plan = await getJSON("deletion-plan", { path, local: 1 });
  return { path, ...plan, followers: await countFollowers(path, true) };
}

/**
 * Asks whether to delete a directory.
 * @param {Plan} plan
 * @param {Reason} reason
 * @returns {Promise<boolean>}
 */
export function confirmDeletion({ path, count, sessions, undoBy, followers }, reason) {
  const owned = `Sessions own ${plural(sessions, "file")} there, such as locks or services. Their programs may still run, and an undo does not bring these files back.`;
  const warnings = [sessions > 0 ? owned : "", UNDO_LIMITS[undoBy], ...(followers?.warnings ?? [])].filter(Boolean);
  const action = `Delete ${plural(count, "file")}`;
  const details = ["All clients see the deletion at once.", ...(followers?.details ?? [])];
  return confirmAction({ question: `${action} below ${path}?`, details, warnings, action, reason });
}

/**
 * Deletes a directory if it still has exactly the files of a plan, and returns the revision of the deletion.
 * @param {Plan} plan
 * @param {Reason} reason
 * @returns {Promise<number>}
 */
export async function deleteDirectory({ path, count, rev, tag }, reason) {
  const steps = [
    { op: "compare-range", path, of: "files", is: "=", rev: count },
    { op: "del-range", path, rev },
  ];
  try {
    return await commit({ tag, files: [steps] }, reason);
  } catch (/** @type {any} */ err) {
    if (err.error !== "REV_MISMATCH") throw err;
    const page = await changesOf(`${path}/**`, { known: rev }).catch(() => null); // the error names only the directory
    const [newest] = page?.changes ?? [];
    throw newest?.rev > rev ? Object.assign(err, { path: newest.path }) : err;
  }
}
