export { Client } from "./client.js";
export type { Options } from "./client.js";
export * from "./errors.js";
export type { Entry, File, Walk } from "./files.js";
export { checkHTTP } from "./health.js";
export type { HealthCheck } from "./health.js";
export { Mirror } from "./mirror.js";
export type { CheckedView, Difference, MirrorOptions, View } from "./mirror.js";
export { Registration } from "./registration.js";
export type { RegisterOptions } from "./registration.js";
export type { Requester } from "./requester.js";
export { Lock, Session } from "./session.js";
export type { Leader, SessionOptions, SessionState } from "./session.js";
export { check, del, put, putPersistent } from "./steps.js";
export type { Step } from "./steps.js";
export type { Value } from "./values.js";
export type { Change } from "./watch.js";

// Further names of the same classes.
export type { Mirror as MirrorOf } from "./mirror.js";
export type { Registration as RegistrationOf } from "./registration.js";
export type { Lock as LockOf, Session as SessionOf } from "./session.js";
