// The page of a node that has no tree yet. It follows the node's reason, and loads the web UI as soon as the node serves it.

const EVERY = 1_000; // ms between two requests
const PATIENCE = 5_000; // ms that an answer may take
const NO_ANSWER = "This node does not answer. The page keeps trying.";

/**
 * Returns why the node has no web UI, or "" if it has one now.
 * @returns {Promise<string>}
 */
async function askNode() {
  try {
    const answer = await fetch(location.origin + location.pathname, { headers: { "Doozer-No-Prompt": "1" }, signal: AbortSignal.timeout(PATIENCE) });
    if (answer.status < 500) return "";
    const isOfNode = answer.headers.get("Content-Type")?.startsWith("text/plain"); // a proxy has its own page for errors
    return (isOfNode && (await answer.text()).trim()) || NO_ANSWER;
  } catch {
    return NO_ANSWER;
  }
}

/** @param {HTMLElement} shown */
async function followNode(shown) {
  Object.assign(shown.style, { whiteSpace: "pre-wrap", overflowWrap: "anywhere" });
  for (let reason = shown.textContent; reason; reason = await askNode()) {
    // A new text would end the selection of a command that the operator is copying.
    if (reason !== shown.textContent && !getSelection()?.toString()) shown.textContent = reason;
    await new Promise((resolve) => setTimeout(resolve, EVERY));
  }
  location.reload();
}

for (const shown of document.querySelectorAll("pre")) void followNode(shown);
