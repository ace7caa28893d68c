import type { File, Walk } from "./files.js";
import type { Asker } from "./resumer.js";
import type { SeenChanges } from "./seen.js";
import type { Sharing } from "./sharing.js";
import type { Step } from "./steps.js";

/** The part of `Client` on which watches, mirrors, sessions and registrations are built. That class describes it. */
export interface Requester extends Asker {
  readonly sharing: Sharing;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  walk(glob: string): Promise<Walk>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array): Promise<number>;
}
