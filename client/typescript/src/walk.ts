import { ask } from "./ask.js";
import type { File, Walk } from "./files.js";
import type { Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import { warnOfDirectory } from "./slips.js";
import { decode, valueIn } from "./values.js";

/** A file in the answer to a walk, with its whole value as text or in base64. */
interface Listed {
  path: string;
  rev: number;
  value?: string;
  base64?: string;
}

/** Returns a `File`, whose `text` is decoded from the value. */
export const newFile = (path: string, value: Uint8Array, rev: number): File => ({ path, value, text: decode(value), rev });

/** Returns the files that match a glob, in about one request for each MiB. `more` has options for each of these requests. */
export async function readFiles(client: Requester, glob: string, more: Partial<Request> = {}): Promise<Walk> {
  const files: File[] = [];
  for (let after: string | undefined, rev: number | undefined; ; ) {
    const answer = await ask(client, "GET", "/v1/walk", { glob, after, rev, values: 1 }, more);
    if (answer.headers.has("Doozer-Directory")) warnOfDirectory(glob, "it matches no file");
    const part = (await answer.json()) as { rev: number; next?: string; files: Listed[] };
    [after, rev] = [part.next, part.rev];
    for (const file of part.files) files.push(newFile(file.path, valueIn(file) ?? new Uint8Array(), file.rev));
    if (after === undefined) return { files, rev };
  }
}
