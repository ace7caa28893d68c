// Sessions for a user with rules. The stream lists none to such a user, who may only read one by its name.

import { getJSON } from "./api.js";
import { labelOf } from "./owned.js";

const AT_ONCE = 20; // requests between two drawings

/** Remembers the labels of the sessions that the page shows. */
export class SessionLabels {
  /** @type {Map<string, string | null>} by name; null if there is no such session */
  known = new Map();

  /**
   * Reads some of the sessions that are not known yet, and returns whether it has learnt anything.
   * @param {string[]} wanted
   * @param {AbortSignal} signal
   * @returns {Promise<boolean>}
   */
  async learn(wanted, signal) {
    const missing = [...new Set(wanted)].filter((name) => !this.known.has(name)).slice(0, AT_ONCE);
    const reads = missing.map(async (name) => {
      const { files } = await getJSON("walk", { glob: `/ctl/sess/${name}`, local: 1 }, signal);
      this.known.set(name, files.length > 0 ? labelOf(files[0]) : null);
    });
    return (await Promise.allSettled(reads)).some(({ status }) => status === "fulfilled");
  }

  /**
   * Forgets all other sessions.
   * @param {Set<string>} names
   */
  keep(names) {
    for (const name of this.known.keys()) {
      if (!names.has(name)) this.known.delete(name);
    }
  }
}
