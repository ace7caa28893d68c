// The drains of an instance in words: pure functions.

import { format } from "./moment.js";

/** @typedef {{reason?: string, by?: string}} DrainRequest */
/** @typedef {DrainRequest & {host?: string, time_left_ms?: number, earlier?: DrainRequest[]}} Drain see services.Drain */

/**
 * Returns a drain as in "new disk (by ann, host h1, until 2026-10-01 14:00:00)", with the reasons that it has replaced.
 * @param {Drain} drain
 * @param {number} asOf the time of the node's answer, in ms
 * @returns {string}
 */
export function describeDrain({ reason = "", by = "an unknown author", host, time_left_ms: left, earlier = [] }, asOf) {
  const details = [`by ${by}`, host && `host ${host}`, left !== undefined && `until ${format(new Date(asOf + left))}`];
  const own = `${reason} (${details.filter(Boolean).join(", ")})`.trimStart();
  return [own, ...earlier.map((request) => describeDrain(request, asOf)).reverse()].join(", earlier: ");
}

/**
 * Returns all drains of a list in one text.
 * @param {Drain[]} drains
 * @param {number} asOf the time of the node's answer, in ms
 * @returns {string}
 */
export const describeDrains = (drains, asOf) => drains.map((drain) => describeDrain(drain, asOf)).join("; ");
