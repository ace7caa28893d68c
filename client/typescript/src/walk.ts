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

/** Returns a `File`, whose `text` is decoded from the value. `sent` is the value as text, if a node has sent it so. */
export function newFile(path: string, value: Uint8Array, rev: number, instance?: InstanceFields, sent?: string): InstanceFile {
  const file: InstanceFile = { path, value, text: sent === undefined || sent.startsWith("\ufeff") ? decode(value) : sent, rev };
  if (instance) file.instance = instance;
  return file;
}

/** Returns the selected files, in about one request for each MiB. `more` has options for each of these requests. */
export async function readFiles(client: Requester, selection: Selection, more: Partial<Request> = {}): Promise<Walk> {
  const files: InstanceFile[] = [];
  const askForPage = (after?: string, rev?: number) => ask(client, "GET", "/v1/walk", { ...queryOf(selection), after, rev, values: 1 }, more);
  for (let asked = askForPage(); ; ) {
    const { rev, next, files: listed } = (await (await asked).json()) as { rev: number; next?: string; files: Listed[] };
    if (next !== undefined) {
      asked = askForPage(next, rev); // The node works on the next page while the client converts this one.
      asked.catch(() => undefined); // If the conversion throws, this request must not cause an unhandled rejection.
    }
    for (const file of listed) {
      files.push(newFile(file.path, valueIn(file) ?? new Uint8Array(), file.rev, file.instance, file.base64 === undefined ? file.value : undefined));
    }
    if (next === undefined) return { files, rev };
  }
}
