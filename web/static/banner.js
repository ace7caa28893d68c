// The banner above every view: whether the cluster is up, and if not, why, and what to do.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { kindOf, noteSilence } from "./failure.js";
import { element } from "./line.js";
import { loginButton } from "./login.js";

const EVERY = 2_000; // ms between two requests
const PATIENCE = 3_000; // ms that an answer may take
const PAGES_EVERY = 60_000; // ms between two requests for the other nodes

/**
 * One line of the banner. The node sends these in /v1/health.
 * @typedef {{state: string, why: string, cure: string, steps?: string, warning?: string}} Finding
 */

/** The states that replace an old verdict, which may no longer be true. */
const UNKNOWN = "unknown";
const LOGGED_OUT = "logged out";

/**
 * Returns why the node has given no verdict.
 * @param {any} err
 * @returns {Finding}
 */
function findingOf(err) {
  const elsewhere = "Open the web UI of another node, or run doozer status";
  switch (kindOf(err)) {
    case "down":
      return { state: UNKNOWN, why: "this node does not answer", cure: elsewhere };
    case "login":
      return { state: LOGGED_OUT, why: "the node refuses your login", cure: "Its user may have been removed, or its secret replaced" };
    case "permission":
      return { state: UNKNOWN, why: `the node refuses this page: ${err.detail || err.error}`, cure: "Ask an administrator" };
    default:
      return { state: UNKNOWN, why: `this node answers, but cannot tell the state: ${err.detail || err.error}`, cure: elsewhere };
  }
}

/**
 * Returns the findings of the node, the worst first.
 * @returns {Promise<Finding[]>}
 */
async function askNode() {
  // While the cluster is down, the status is 503, and the error has the findings.
  const answer = await getJSON("health", {}, AbortSignal.timeout(PATIENCE)).catch((err) => err);
  const { findings, steps, warning } = answer;
  noteSilence(!findings && kindOf(answer) === "down");
  return findings ? [{ ...findings[0], steps, warning }, ...findings.slice(1)] : [findingOf(answer)];
}

/**
 * Returns the addresses of the other nodes' pages. A node knows only its own HTTP port. But "doozerd init" gives all hosts the
 * same first port, and further nodes on one host the next ones.
 * @returns {Promise<string[]>}
 */
export async function askForOtherPages() {
  /** @type {{node: {id: string, http_port?: number}, nodes: {id: string, addr: string}[]}} */
  const { node, nodes } = await getJSON("cluster", {}, AbortSignal.timeout(PATIENCE));
  const all = nodes.filter(({ addr }) => URL.canParse(`//${addr}`, location.href)).map(({ id, addr }) => ({ id, url: new URL(`//${addr}`, location.href) }));
  const own = all.find(({ id }) => id === node.id)?.url;
  if (!own || !node.http_port) return [];

  /** @param {URL} at */
  const placeOnHost = (at) => new Set(all.filter(({ url }) => url.hostname === at.hostname && +url.port < +at.port).map(({ url }) => url.port)).size;
  const firstPort = node.http_port - placeOnHost(own);
  const others = all.filter(({ url }) => url.host !== own.host);
  return [...new Set(others.map(({ url }) => `${location.protocol}//${url.hostname}:${firstPort + placeOnHost(url)}/`))].sort();
}

/**
 * Returns links to the present view at other nodes. They open a new tab, so that an edit stays in this one.
 * @param {string[]} pages
 * @returns {HTMLElement}
 */
export function linksTo(pages) {
  const line = element("p", "", "Other nodes, if they use the usual ports:");
  for (const page of pages) {
    line.append(" ", Object.assign(element("a", "", page), { href: page + location.hash, target: "_blank", rel: "noreferrer" }));
  }
  return line;
}

/**
 * Returns the line for a finding, with the same text as in doozer status. A cluster that is well needs no action, so its details
 * are only in the tooltip, unless the node sends a warning.
 * @param {Finding} finding
 * @returns {HTMLElement}
 */
function lineOf({ state, why, cure, steps, warning }) {
  const line = element("p");
  line.append(element("strong", "", `${state}:`));
  if (state === "well") {
    if (warning) line.replaceChildren(element("strong", "caution", `well, but ${warning}.`));
    else line.append(" the cluster works.");
    line.title = `${state}: ${why}.`;
    return line;
  }
  line.append(` ${why}. `, element("span", "cure", `${cure}.`));
  if (state === LOGGED_OUT) line.append(" ", loginButton("Log in again", "health"));
  if (steps) line.append(" Steps: ", element("code", "", steps));
  return line;
}

/**
 * Returns the button that shows all of a banner which is cut on a small screen.
 * @param {HTMLElement} banner
 * @returns {HTMLElement}
 */
function unfoldButton(banner) {
  const unfold = button("", () => unfold.setAttribute("aria-expanded", banner.classList.toggle("unfolded")));
  return Object.assign(unfold, { ariaLabel: "Show the whole state", ariaExpanded: "false" });
}

/**
 * Keeps a banner up to date while the page is in sight. It changes the banner only for new words,
 * so that a screen reader does not repeat them, and a selection stays.
 * @param {HTMLElement} banner
 */
export async function followHealth(banner) {
  const lines = element("div");
  banner.append(lines, unfoldButton(banner));
  /** @type {string[]} */
  let pages = [];
  for (let shown = "", pagesDue = 0; ; await new Promise((resolve) => setTimeout(resolve, EVERY))) {
    if (document.hidden && shown) continue;
    const findings = await askNode();
    const answers = findings[0]?.state !== UNKNOWN;
    const words = JSON.stringify([findings, answers || location.hash]);
    if (words !== shown) {
      shown = words;
      document.body.dataset.health = findings[0]?.state;
      lines.replaceChildren(...findings.map(lineOf));
      if (!answers && pages.length > 0) lines.append(linksTo(pages));
    }
    if (answers && !["down", LOGGED_OUT].includes(findings[0]?.state ?? "") && performance.now() >= pagesDue) {
      pagesDue = performance.now() + PAGES_EVERY;
      pages = await askForOtherPages().catch(() => pages);
    }
  }
}
