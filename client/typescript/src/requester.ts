import type { File, Walk } from "./files.js";
import type { Asker } from "./resumer.js";
import type { SeenChanges } from "./seen.js";
import type { Sharing } from "./sharing.js";
import type { Step } from "./steps.js";

/**
 * The part of `Client` on which watches, mirrors, sessions and registrations are built. Programs also implement this interface, so adding a
 * member would break them.
 */
export interface Requester extends Asker {
  readonly sharing: Sharing;
  readonly seenChanges: SeenChanges;
  get(path: string): Promise<File>;
  walk(glob: string): Promise<Walk>;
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

/**
 * The type of `Symbol.hasInstance` for a class such as `Registration`, whose base class `Base` has no other instances. With it, a failed
 * `instanceof` test also narrows `Base` out of a union. If a program's subclass adds members, the test narrows to that subclass as usual.
 */
export type InstanceTest<Base> = <Class extends { prototype: unknown }>(
  this: Class,
  value: unknown,
) => value is keyof Class["prototype"] extends keyof Base ? Base : Class["prototype"];
