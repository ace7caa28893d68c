// Warns of an election that has no leader because its path is a file.
import { ask } from "./ask.js";
import { fileURL, revisionIn } from "./nodes.js";
import type { Requester } from "./requester.js";
import { warnOnce } from "./slips.js";

const maxChecked = 256; // the most paths that one process checks, since each costs an extra request

const checked = new Set<string>();

/** Warns if the path of an election without a leader is a file. Each path is checked once in a process. The call never throws. */
export async function checkElection(client: Requester, path: string, signal?: AbortSignal): Promise<void> {
  if (checked.has(path) || checked.size >= maxChecked) return;
  checked.add(path);
  try {
    const answer = await ask(client, "GET", fileURL("/v1/files", path), { local: 1 }, { signal });
    if (revisionIn(answer) !== undefined) warnOnce(`${path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign`);
  } catch {
    // Usually the path does not exist yet, which is no mistake.
  }
}
