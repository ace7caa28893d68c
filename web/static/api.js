// Requests from the page to the node, in addition to the stream. doc/http.md describes them.
// All addresses of the page are relative, because a proxy can publish it below a path.

// ApiError is an answer with an error: its name in the protocol, such as "REV_MISMATCH", and its detail.
export class ApiError extends Error {
  constructor(status, error, detail = "", reason = "", headers = new Headers()) {
    super(detail ? `${error}: ${detail}` : error);
    this.status = status;
    this.error = error;
    this.detail = detail;
    this.reason = reason;
    this.stamp = headers.get("Doozer-Stamp") ?? "";
    this.isRecorded = headers.has("Doozer-Recorded"); // it is the result of all attempts of a write
  }
}

// Whether this error of a write proves that nothing was written. After a mistake of the node (500), of a proxy (502),
// or a timeout of either (504), the outcome is unknown.
export function refused(err) {
  return err instanceof ApiError && ![500, 502, 504].includes(err.status);
}

let stamp = "";

// The stamp of the latest successful answer, or "" if the cluster gives none. The banner's requests keep it fresh.
export const latestStamp = () => stamp;

// The address of something below /v1, which can have a query already, with the parameters that have a value.
export function urlOf(what, query) {
  const wants = new URLSearchParams(Object.entries(query).filter(([, value]) => value));
  return wants.size ? `v1/${what}${what.includes("?") ? "&" : "?"}${wants}` : `v1/${what}`;
}

// Sends a request to /v1, and returns the answer if it is successful. Otherwise it throws an ApiError, or the error
// of fetch if the node does not answer or signal is aborted. Only with mayPrompt, the default for writes, does the browser ask
// for a password. It holds back the answer meanwhile, so a read could not tell a refused login from a silent node.
/** @type {(method: string, what: string, more?: RequestInit & {query?: object, mayPrompt?: boolean}) => Promise<Response>} */
export async function request(method, what, { query = {}, headers = {}, body, signal, mayPrompt = method !== "GET" } = {}) {
  if (!mayPrompt) headers = { ...headers, "Doozer-No-Prompt": "1" };
  const answer = await fetch(urlOf(what, query), { method, headers, body, signal });
  if (answer.ok) {
    stamp = answer.headers.get("Doozer-Stamp") ?? "";
    return answer;
  }
  const said = await answer.text();
  let problem = {};
  try {
    problem = JSON.parse(said);
  } catch {
    problem = { error: answer.statusText || String(answer.status), detail: said.trim() };
  }
  const err = new ApiError(answer.status, problem.error, problem.detail, problem.reason, answer.headers);
  throw Object.assign(err, { hasPrompted: mayPrompt, move: problem.move, findings: problem.findings, steps: problem.steps });
}

export async function getJSON(what, query, signal) {
  return (await request("GET", what, { query, signal })).json();
}

// The revision in an answer's ETag; 0 if it has none.
export function revisionOf(answer) {
  return Number((answer.headers.get("ETag") ?? "").replaceAll('"', "")) || 0;
}
