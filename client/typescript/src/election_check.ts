// Refuses an election that has no leader because its path is a file.
import { ask } from "./ask.js";
import { errorOf } from "./errors.js";
import { fileURL, revisionIn } from "./nodes.js";
import type { Requester } from "./requester.js";

/** Throws if the path of an election without a leader is a file. */
export async function checkElection(client: Requester, path: string, signal?: AbortSignal): Promise<void> {
  // Usually the path does not exist yet, which is no mistake.
  const answer = await ask(client, "GET", fileURL("/v1/files", path), { local: 1 }, { signal }).catch(() => undefined);
  if (answer && revisionIn(answer) !== undefined) {
    throw errorOf(409, "NOTDIR", `${path} is a file, so it has no leader: an election is the directory that its candidates pass to campaign`);
  }
}
