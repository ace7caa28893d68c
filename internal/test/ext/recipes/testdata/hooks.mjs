// The tests put this file before their variants of a recipe: see variant_test.go.
import { existsSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";

const times = (process.env.CLOCK ?? "").split(" ");

/** Returns a number from the environment. @param {string} name @param {number} usual */
export const setting = (name, usual) => Number(process.env[name] ?? usual);

/** Returns the next of the times. The last one repeats. */
export const fakeClock = () => Number(times.length > 1 ? times.shift() : times[0]);

/** Does what the text of a job says. @param {string} text @param {AbortSignal} stopped */
export async function fakeJob(text, stopped) {
  if (text === "fail") throw new Error("bad input");
  while (text === "until the signal" && !stopped.aborted) await pause(10);
  while (text === "until the gate opens" && !existsSync(process.env.GATE ?? "")) await pause(10);
  return text === "large" ? "x".repeat(50000) : "ok";
}
