// The banner above every view: whether the cluster is up, and if not, why, and what to do.

import { getJSON } from "./api.js";
import { element } from "./line.js";

const EVERY = 2_000; // ms between two requests
const PATIENCE = 3_000; // ms that an answer may take

/**
 * One line of the banner. The node sends these in /v1/health.
 * @typedef {{state: string, why: string, cure: string, steps?: string}} Finding
 */

/**
 * What the banner shows in place of an old verdict, which may no longer be true.
 * @type {Finding}
 */
const NO_ANSWER = {
  state: "unknown",
  why: "this node does not report the state of the cluster",
  cure: "Open the web UI of another node, or run doozer status",
};

/**
 * Returns the findings of the node, the worst first.
 * @returns {Promise<Finding[]>}
 */
async function askNode() {
  try {
    const { findings, steps } = await getJSON("health", {}, AbortSignal.timeout(PATIENCE));
    return [{ ...findings[0], steps }, ...findings.slice(1)];
  } catch {
    return [NO_ANSWER];
  }
}

/**
 * Returns the line for a finding, with the same text as in doozer status.
 * @param {Finding} finding
 * @returns {HTMLElement}
 */
function lineOf({ state, why, cure, steps }) {
  const line = element("p");
  line.append(element("strong", "", `${state}:`), ` ${why}. `, element("span", "cure", `${cure}.`));
  if (steps) line.append(" Steps: ", element("code", "", steps));
  return line;
}

/**
 * Keeps a banner up to date while the page is in sight. It changes the banner only for new words,
 * so that a screen reader does not repeat them, and a selection stays.
 * @param {HTMLElement} banner
 */
export async function followHealth(banner) {
  for (let shown = ""; ; await new Promise((resolve) => setTimeout(resolve, EVERY))) {
    if (document.hidden && shown) continue;
    const findings = await askNode();
    if (JSON.stringify(findings) === shown) continue;
    shown = JSON.stringify(findings);
    document.body.dataset.health = findings[0]?.state;
    banner.replaceChildren(...findings.map(lineOf));
  }
}
