// Refuses an election that has no leader because its path is a file.
import { ask } from "./ask.js";
import { errorOf } from "./errors.js";
import { fileURL, revisionIn } from "./nodes.js";
import type { Requester } from "./requester.js";

const maxChecked = 256; // the most paths that one process remembers; it then forgets them all

const checked = new Set<string>(); // the paths that were no files. Each check costs a request

/** Throws if the path of an election without a leader is a file. */
export async function checkElection(client: Requester, path: string, signal?: AbortSignal): Promise<void> {
  if (checked.has(path)) return;
  // Usually the path does not exist yet, which is no mistake.
  const answer = await ask(client, "GET", fileURL("/v1/files", path), { local: 1 }, { signal }).catch(() => undefined);
  if (answer && revisionIn(answer) !== undefined) {
    throw errorOf(409, "NOTDIR", `${path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign`);
  }
  if (checked.size >= maxChecked) checked.clear();
  checked.add(path);
}
