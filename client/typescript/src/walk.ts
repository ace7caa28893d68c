import type { Answer } from "./answer.js";
import { ask } from "./ask.js";
import { DoozerError } from "./errors.js";
import type { File, Walk } from "./files.js";
import { fileURL, type Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import { warnOfDirectory } from "./slips.js";
import { decode, encode, fromHex, valueIn } from "./values.js";

/**
 * A file in the answer to a walk. Current nodes send the whole value. Nodes of older releases send only its beginning, and set `cut` if
 * there is more.
 */
interface Listed {
  path: string;
  rev: number;
  value?: string;
  base64?: string;
  text?: string;
  hex?: string;
  cut?: boolean;
}

/** Returns a `File`, whose `text` is decoded from the value. */
export const newFile = (path: string, value: Uint8Array, rev: number): File => ({ path, value, text: decode(value), rev });

/** Returns the files that match a glob, in about one request for each MiB. `more` has options for each of these requests. */
export async function readFiles(client: Requester, glob: string, more: Partial<Request> = {}): Promise<Walk> {
  const files: File[] = [];
  let values: 1 | undefined = 1;
  for (let after: string | undefined, rev: number | undefined; ; ) {
    let answer: Answer;
    try {
      answer = await ask(client, "GET", "/v1/walk", { glob, after, rev, values }, more);
    } catch (why) {
      if (!values || !(why instanceof DoozerError) || why.status !== 400) throw why;
      values = undefined; // Nodes of older releases refuse the parameter `values`, so ask again without it.
      continue;
    }

    if (answer.headers.has("Doozer-Directory")) warnOfDirectory(glob, "it matches no file");
    const part = (await answer.json()) as { rev: number; next?: string; files: Listed[] };
    [after, rev] = [part.next, part.rev];
    for (const file of part.files) {
      const value = file.cut ? await readValue(client, file.path, rev, more) : listedValue(file);
      files.push(newFile(file.path, value, file.rev));
    }
    if (after === undefined) return { files, rev };
  }
}

function listedValue(file: Listed): Uint8Array {
  return valueIn(file) ?? (file.hex === undefined ? encode(file.text ?? "") : fromHex(file.hex));
}

async function readValue(client: Requester, path: string, rev: number, more: Partial<Request>): Promise<Uint8Array> {
  const answer = await ask(client, "GET", fileURL("/v1/files", path), { rev }, more);
  return new Uint8Array(await answer.arrayBuffer());
}
