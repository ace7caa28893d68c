import type { File, Walk } from "./files.js";
import type { Asker } from "./resumer.js";
import type { SeenChanges } from "./seen.js";
import type { Sharing } from "./sharing.js";
import type { Step } from "./steps.js";

/** The part of `Client` on which watches, mirrors, sessions and registrations are built. Programs implement it too, so it cannot grow. */
export interface Requester extends Asker {
  readonly sharing: Sharing;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  walk(glob: string): Promise<Walk>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array): Promise<number>;
}

/** client.ts declares its class here, for the modules that it imports. */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be extended from another module
export interface Declared {}

/** `Client`, for modules that cannot import it. */
export type WholeClient = Declared["client"];

/** Lets `instanceof` a class also rule out its base class, which has no instances of its own. Members that a program adds stay visible. */
export type InstanceTest<Base> = <Class extends { prototype: unknown }>(
  this: Class,
  value: unknown,
) => value is keyof Class["prototype"] extends keyof Base ? Base : Class["prototype"];
