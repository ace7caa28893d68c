import { ask } from "./ask.js";
import type { Walk } from "./files.js";
import type { InstanceFields, InstanceFile } from "./instance_fields.js";
import type { Request } from "./nodes.js";
import type { Requester } from "./requester.js";
import { queryOf, type Selection } from "./selection.js";
import { decode, valueIn } from "./values.js";

/** A file in the answer to a walk, with its whole value as text or in base64. */
interface Listed {
  path: string;
  rev: number;
  value?: string;
  base64?: string;
  instance?: InstanceFields;
}

/** Returns a `File`, whose `text` is decoded from the value. */
export function newFile(path: string, value: Uint8Array, rev: number, instance?: InstanceFields): InstanceFile {
  const file: InstanceFile = { path, value, text: decode(value), rev };
  if (instance) file.instance = instance;
  return file;
}

/** Returns the selected files, in about one request for each MiB. `more` has options for each of these requests. */
export async function readFiles(client: Requester, selection: Selection, more: Partial<Request> = {}): Promise<Walk> {
  const files: InstanceFile[] = [];
  for (let after: string | undefined, rev: number | undefined; ; ) {
    const answer = await ask(client, "GET", "/v1/walk", { ...queryOf(selection), after, rev, values: 1 }, more);
    const part = (await answer.json()) as { rev: number; next?: string; files: Listed[] };
    [after, rev] = [part.next, part.rev];
    for (const file of part.files) files.push(newFile(file.path, valueIn(file) ?? new Uint8Array(), file.rev, file.instance));
    if (after === undefined) return { files, rev };
  }
}
