// The time that a file with a lifetime has left, as the file panel shows it.

/** @type {[string, number][]} */
const UNITS = [["d", 86_400], ["h", 3_600], ["min", 60], ["s", 1]];

/**
 * Returns a time in its largest unit and the next one, as in "9 min 58 s".
 * @param {number} ms
 * @returns {string}
 */
export function inUnits(ms) {
  let seconds = Math.floor(ms / 1000);
  const first = UNITS.findIndex(([, length]) => seconds >= length);
  const parts = [];
  for (const [unit, length] of UNITS.slice(first, first + 2)) {
    if (seconds >= length) parts.push(`${Math.floor(seconds / length)} ${unit}`);
    seconds %= length;
  }
  return parts.join(" ") || "0 s";
}

/**
 * @typedef {object} Lifetime
 * @property {number} whole in ms
 * @property {number} end the file stays at least until then, by performance.now()
 */

/**
 * Returns the lifetime of a file that /v1/walk has just listed, if it has one.
 * @param {{ lifetime_ms?: number, time_left_ms?: number } | undefined} file
 * @returns {Lifetime | undefined}
 */
export function lifetimeOf(file) {
  return file?.lifetime_ms ? { whole: file.lifetime_ms, end: performance.now() + (file.time_left_ms ?? 0) } : undefined;
}

/**
 * Returns how much of a lifetime is left now.
 * @param {Lifetime} lifetime
 * @returns {string}
 */
export function timeLeft({ whole, end }) {
  return `${inUnits(Math.max(0, end - performance.now()))} left of a TTL of ${inUnits(whole)}`;
}
