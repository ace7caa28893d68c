import { ask } from "./ask.js";
import type { File, Walk } from "./files.js";
import type { Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import { decode, globBelow, valueIn } from "./values.js";

/** A file in the answer to a walk, with its whole value as text or in base64. */
interface Listed {
  path: string;
  rev: number;
  value?: string;
  base64?: string;
}

/** Returns a `File`, whose `text` is decoded from the value. */
export const newFile = (path: string, value: Uint8Array, rev: number): File => ({ path, value, text: decode(value), rev });

/**
 * Returns the files that match a glob, in about one request for each MiB. `more` has options for each of these requests. The `glob` of
 * the result is the one with which to follow the files. It differs from the argument if that is a directory.
 */
export async function readFiles(client: Requester, glob: string, more: Partial<Request> = {}): Promise<Walk & { glob: string }> {
  const files: File[] = [];
  for (let after: string | undefined, rev: number | undefined; ; ) {
    const answer = await ask(client, "GET", "/v1/walk", { glob, after, rev, values: 1 }, more);
    const part = (await answer.json()) as { rev: number; next?: string; files: Listed[] };
    if (answer.headers.has("Doozer-Directory")) return readFiles(client, globBelow(glob), more);
    [after, rev] = [part.next, part.rev];
    for (const file of part.files) files.push(newFile(file.path, valueIn(file) ?? new Uint8Array(), file.rev));
    if (after === undefined) return { files, rev, glob };
  }
}
