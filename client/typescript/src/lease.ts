// Reads the option `lease`. It is in seconds, although most times in JavaScript are milliseconds, so a long lease has to name its unit.
import { checkOptionNames, isPlainObject } from "./slips.js";

const maxPlainSeconds = 3600;
const secondsPerUnit = { days: 86_400, hours: 3600, minutes: 60, seconds: 1 };

/** A time with its units, such as `{ hours: 8 }`. A `Temporal.Duration` has these members too. */
export type Duration = { readonly [unit in keyof typeof secondsPerUnit]?: number };

/** Returns the seconds of a lease. The nodes check that they are whole, and at most a day. */
export function leaseSeconds(lease: number | Duration | undefined): number | undefined {
  if (typeof lease !== "object" || lease === null) {
    if (!(Number(lease) > maxPlainSeconds)) return lease;
    throw new TypeError(`lease is in seconds, and a plain number is at most ${maxPlainSeconds}: for a longer lease, write { seconds: ${lease} }`);
  }
  if (isPlainObject(lease)) checkOptionNames("lease", lease, Object.keys(secondsPerUnit));
  const { total } = lease as { total?(unit: string): number }; // Temporal.Duration has further units
  const seconds = total?.call(lease, "seconds") ?? Object.entries(secondsPerUnit).reduce((sum, [unit, factor]) => sum + factor * (lease[unit as keyof Duration] ?? 0), 0);
  if (!(seconds > 0)) throw new TypeError("lease is a number of seconds, or a duration above 0 such as { hours: 8 }");
  return seconds;
}
