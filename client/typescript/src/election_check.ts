// Warns of an election that has no leader because its path is a file.
import { ask } from "./ask.js";
import { fileURL, revisionIn } from "./nodes.js";
import type { Requester } from "./requester.js";
import { warnOnce } from "./slips.js";

const maxChecked = 256; // paths for which a process makes the extra request

const checked = new Set<string>();

/** Looks up the path of an election without a leader, once in this process. It never throws. */
export async function checkElection(client: Requester, path: string, signal?: AbortSignal): Promise<void> {
  if (checked.has(path) || checked.size >= maxChecked) return;
  checked.add(path);
  try {
    const answer = await ask(client, "GET", fileURL("/v1/files", path), { local: 1 }, { signal });
    if (revisionIn(answer) !== undefined) warnOnce(`${path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign`);
  } catch {
    // usually the path does not exist
  }
}
