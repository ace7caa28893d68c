// A user's library. It exports inferred types, so its declarations need a name for each in the package.
import { Client, checkHTTP, Lock, Mirror, put, Registration, Session } from "doozer-client";

export const db = await Client.fromFile();
export const config = await db.mirror("/config/**");
export const checked = await db.mirror("/config/**", { check: () => 1 });
export const session = await db.session();
export const lock = await session.lock("/job");
export const listing = await db.register("/web", "a", "192.0.2.1:80");
export const service = await db.discover("/web");
export const servers = [service.active, service.updates()] as const;
export const results = [await db.get("/a"), await db.walk("/**"), db.watch("/**"), put("/a", "1"), checkHTTP] as const;

// The classes are types and values, and lead back to the whole client.
export const named: [Mirror, Mirror<number>, Session, Lock, Registration] = [config, checked, session, lock, listing];
export const clients: Client[] = [named[0].client, named[2].client, named[3].session.client, named[4].client];
export const classes = { Lock, Mirror, Registration, Session };
export const begin = Session.begin;
export const asLock = (value: unknown) => (value instanceof Lock ? value : undefined);
export const closed: Promise<void> = db.close();
