import type { File, Walk } from "./files.js";
import type { Nodes, Query, Request } from "./nodes.js";
import type { SeenChanges } from "./seen.js";
import type { Step } from "./steps.js";

/** The part of `Client` on which watches, mirrors, sessions and registrations are built. That class describes it. */
export interface Requester {
  readonly nodes: Nodes;
  readonly timeout: number;
  readonly seenChanges: SeenChanges;
  ask(method: string, path: string, query?: Query, more?: Partial<Request>): Promise<Response>;
  get(path: string): Promise<File>;
  walk(glob: string): Promise<Walk>;
  send(steps: Step[], repeatable: boolean, timeout?: number, note?: Uint8Array): Promise<number>;
}
