// The instances that are gone, as the view "Services" shows them: pure functions.

import { format } from "./moment.js";
import { plural } from "./value.js";

/**
 * An instance in the field "gone" of /v1/services. See proto.GoneInstance.
 * @typedef {object} GoneInstance
 * @property {string} path
 * @property {string} service
 * @property {string} instance
 * @property {string} [address]
 * @property {string} [owner]
 * @property {string} [left]
 * @property {string} cause
 * @property {string} reason
 * @property {boolean} [crashed]
 * @property {string} [failed_check] the output of a check, with which the reason ends
 * @property {boolean} service_down
 */

/**
 * The field "gone" of /v1/services. See proto.GoneList.
 * @typedef {object} GoneList
 * @property {GoneInstance[]} instances
 * @property {number} omitted
 * @property {boolean} short_history
 * @property {string} [history_begins]
 */

/** The class of each column, by the column's name. */
export const GONE_COLUMNS = {
  Instance: "instance",
  Cause: "look",
  Address: "address",
  "Registered by": "by",
  Left: "since",
};

const ONE_LINE = 40; // characters of an owner up to which its column insists on one line

/**
 * Returns the cell for the owner of an instance.
 * @param {string} text
 */
export const ownerCell = (text) => ({ text, isBoxed: text.length <= ONE_LINE });

/**
 * Returns the table row of an instance, with the texts that the filter searches.
 * @param {GoneInstance} gone
 * @returns {{key: string, look: string, texts: string[], cells: object}}
 */
export function rowOfGone(gone) {
  const { path, service, instance, address = "", owner = "", left, cause, reason, failed_check: output = "" } = gone;
  const lookOfCause = cause === "unregistered" && !gone.crashed ? "free" : "weak";
  return {
    key: path,
    look: gone.service_down ? "bad" : lookOfCause,
    texts: ["gone", path, `${cause}: ${reason}`, address, owner],
    cells: {
      Instance: `${service}/${instance}`,
      Cause: { text: `${cause}: ${reason.slice(0, reason.length - output.length)}`, stored: output },
      Address: { stored: address },
      "Registered by": ownerCell(owner),
      Left: left ? format(new Date(left)) : "",
    },
  };
}

/**
 * Says which instances a list may lack, or returns "" if the list is complete.
 * @param {GoneList | undefined} list is undefined before the first answer
 * @returns {string}
 */
export function limitsOfGone(list) {
  if (!list) return "";
  const limits = [];
  if (list.omitted > 0) {
    limits.push(`This page omits ${plural(list.omitted, "instance")} that left earlier.`);
    limits.push('The filter also searches those, and the command "doozer services -gone NAME" shows more of one service.');
  }
  if (!list.history_begins) {
    limits.push("The node's history has no times, so it may be shorter than a day.");
  } else if (list.short_history) {
    limits.push(`The node's history is shorter than a day: it begins at ${format(new Date(list.history_begins))}.`);
  }
  return limits.join(" ");
}
