// A library for 1.4.0 that uses the further names of the classes, and their type parameters.
import { Client, Lock, Mirror, Session } from "doozer-client";
import type { LockOf, MirrorOf, Registration, RegistrationOf, Requester, SessionOf } from "doozer-client";

declare module "doozer-client" {
  interface SessionOf<C extends Requester = Requester> {
    owner(): C;
  }
}
Session.prototype.owner = function () {
  return this.client;
};

export const db = await Client.fromFile();
export const owner: Client = (await db.session()).owner();

type Short = [Session, Lock, Mirror<number>, Registration];
type Long = [SessionOf<Client>, LockOf<Client>, MirrorOf<number, Client>, RegistrationOf<Client>];
export const shorten = (long: Long): Short => long;
export const lengthen = (short: Short): Long => short;
export const ownerOf = (session: Session): Client => session.owner();
export const widen = <C extends Requester>(session: SessionOf<C>): [SessionOf, C] => [session, session.client];
export const pathOf = (lock: LockOf<Client> | string): string => (lock instanceof Lock ? lock.path : lock);
export const begin = async (client: Requester): Promise<[SessionOf, MirrorOf]> => [await Session.begin(client, {}), await Mirror.begin(client, "/**")];

// A program's own requester has only these members.
export const counting: Requester = {
  nodes: db.nodes,
  timeout: db.timeout,
  sharing: db.sharing,
  seenChanges: db.seenChanges,
  ask: (...args) => db.ask(...args),
  get: (path) => db.get(path),
  walk: (glob) => db.walk(glob),
  send: (...args) => db.send(...args),
};
export const ownSession: SessionOf = await Session.begin(counting, {});
export const ownLock: LockOf = await ownSession.lock("/job");

// A subclass can use any name that its base class did not have.
export class Follower extends Client {
  followUntil(rev: number): number {
    return rev;
  }
  walkUntil = "the end";
  discover(service: string, port: number, zone: string): string[] {
    return [`${service}.${zone}:${port}`];
  }
}
