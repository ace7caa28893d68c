export type { CallOptions } from "./abort.js";
export { Client } from "./client.js";
export type { Options } from "./client.js";
export * from "./errors.js";
export type { Entry, File, Walk } from "./files.js";
export { checkHTTP } from "./health.js";
export type { HealthCheck } from "./health.js";
export type { LockOptions } from "./lock_options.js";
export { Mirror } from "./mirror.js";
export type { CheckedView, Difference, MirrorOptions, View } from "./mirror.js";
export { Registration } from "./registration.js";
export type { RegisterOptions } from "./registration.js";
export type { Requester } from "./requester.js";
export { Service } from "./service.js";
export type { DiscoverOptions, Instance } from "./service.js";
export { Lock, Session } from "./session.js";
export type { Leader, SessionOptions, SessionState } from "./session.js";
export { check, del, put, putPersistent } from "./steps.js";
export type { Step } from "./steps.js";
export type { Value } from "./values.js";
export type { Change } from "./watch.js";

// The base classes. Unlike the classes above, their `client` is by default only a `Requester`.
export type { MirrorOf } from "./mirror.js";
export type { RegistrationOf } from "./registration.js";
export type { LockOf, SessionOf } from "./session.js";
