import type { File } from "./files.js";
import type { Asker } from "./resumer.js";
import type { SeenChanges } from "./seen.js";
import type { Sharing } from "./sharing.js";
import type { Step } from "./steps.js";

/** The part of `Client` on which watches, mirrors, sessions and registrations are built. */
export interface Requester extends Asker {
  readonly sharing: Sharing;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array): Promise<number>;
}

/**
 * client.ts adds the member `client` with the type `Client` to this interface. So other modules can name that type without a circular
 * import.
 */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be extended from another module
export interface Declared {}

/** The type `Client`, for modules that cannot import client.ts without a cycle. */
export type WholeClient = Declared["client"];
