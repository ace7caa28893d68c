import type { Closers } from "./closers.js";
import type { File, Walk } from "./files.js";
import type { Asker } from "./resumer.js";
import type { SeenChanges } from "./seen.js";
import type { Sharing } from "./sharing.js";
import type { Step } from "./steps.js";

/** The client of a watch, mirror, session or registration. These are the members that they use: client.ts describes them, and adds the rest. */
export interface Requester extends Asker {
  readonly closers: Closers;
  readonly sharing: Sharing;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  walk(glob: string): Promise<Walk>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array): Promise<number>;
}
