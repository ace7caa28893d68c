import type { Client } from "./client.js";
import { Mirror as MirrorOf } from "./mirror.js";
import { Registration as RegistrationOf } from "./registration.js";
import { Lock as LockOf, Session as SessionOf } from "./session.js";

export { Client } from "./client.js";
export type { Options } from "./client.js";
export * from "./errors.js";
export type { Entry, File, Walk } from "./files.js";
export { checkHTTP } from "./health.js";
export type { HealthCheck } from "./health.js";
export type { CheckedView, Difference, MirrorOptions, View } from "./mirror.js";
export type { RegisterOptions } from "./registration.js";
export type { Leader, SessionOptions, SessionState } from "./session.js";
export { check, del, put, putPersistent } from "./steps.js";
export type { Step } from "./steps.js";
export type { Value } from "./values.js";
export type { Change } from "./watch.js";

// These classes know only the `Requester` of their client. For programs, their `client` is the whole `Client`.
// Calls return the classes and not the aliases, so the declarations of a program need names for both.
export type { LockOf, MirrorOf, RegistrationOf, SessionOf };
export type { Requester } from "./requester.js";

/** A live copy of files: see `Client.mirror`. */
export type Mirror<T = unknown> = MirrorOf<T, Client>;
export const Mirror = MirrorOf;

/** The listing of a server: see `Client.register`. */
export type Registration = RegistrationOf<Client>;
export const Registration = RegistrationOf;

/** The owner of files and locks: see `Client.session`. */
export type Session = SessionOf<Client>;
export const Session = SessionOf;

/** A lock of a session: see `Session.lock`. */
export type Lock = LockOf<Client>;
export const Lock = LockOf;
