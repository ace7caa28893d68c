// A library for 1.2.0 that adds members to the classes.
import { Client, Lock, Mirror, Registration, Session } from "doozer-client";

declare module "doozer-client" {
  interface Client {
    region?: string;
  }
  interface Session {
    names(): Promise<string[]>;
  }
  namespace Session {
    let opened: number;
  }
  interface Lock {
    owner(): Client;
  }
  interface Mirror<T> {
    values(): T[];
  }
  interface Registration {
    label?: string;
  }
}
Session.opened = 0;
Session.prototype.names = async function (this: Session) {
  return (await this.client.list("/live")).map(({ name }) => name);
};
Lock.prototype.owner = function () {
  return this.session.client;
};
Mirror.prototype.values = function () {
  return [this.value];
};
Registration.prototype.label = "none";

export const db = await Client.fromFile();
export const session = await db.session();
export const lock = await session.lock("/job");
export const names: string[][] = [await session.names(), await lock.session.names()];
export const owner: Client = lock.owner();
export const numbers: number[] = (await db.mirror("/config/**", { check: () => 1 })).values();
export const label: string | undefined = (await db.register("/web", "a", "192.0.2.1:80")).label;
export const clientOf = (held: Lock) => held.session.client;
export const regionOf = (held: Lock): string | undefined => clientOf(held).region;
export class NamedLock extends Lock {
  list = () => this.owner().list(this.path);
}
export const labelOf = (value: unknown) => (value instanceof Registration ? value.label : value instanceof NamedLock && value.list());

// Subclasses from before `Client.close`.
export class Tidy extends Client {
  private closers: (() => void)[] = [];
  close(): void {
    for (const close of this.closers) close();
  }
}
export class Polite extends Client {
  close = (reason: string, code: number): boolean => reason.length > code;
}
