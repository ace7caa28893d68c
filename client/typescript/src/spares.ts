// Spares are the idle connections that the clients of a process share, if they have neither a CA nor a certificate. Some programs create a
// client for each call or each lock, and never close it. Without spares, each such client would cost a handshake, and leave an idle
// connection.
import type { Connection, Owner } from "./connection.js";
import { fetchIdleTime } from "./timeouts.js";

const maxSpares = 256; // the most spare connections to one address; further ones are closed

/** The spare connections by address, the most recently added last. An address without spares has no entry. */
const spares = new Map<string, Connection[]>();

/** Returns the spare connections to an address. */
export const listSpares = (address: string): Connection[] => [...(spares.get(address) ?? [])];

/**
 * Offers an idle connection to the other clients of the process. Unless one takes it, it closes after the same idle time as a connection of
 * `fetch`.
 */
export function addSpare(address: string, connection: Connection): void {
  const kept = spares.get(address) ?? [];
  if (kept.length >= maxSpares) {
    connection.close();
    return;
  }
  spares.set(address, [...kept, connection]);
  connection.owner = { release: () => undefined, forget: () => removeSpare(address, connection) };
  connection.limitIdleTime(fetchIdleTime);
}

/** Gives the latest spare connection a new owner, and returns it. */
export function takeSpare(address: string, owner: Owner): Connection | undefined {
  const connection = spares.get(address)?.at(-1);
  if (!connection) return undefined;
  removeSpare(address, connection);
  connection.owner = owner;
  return connection;
}

function removeSpare(address: string, connection: Connection): void {
  const kept = spares.get(address)?.filter((spare) => spare !== connection) ?? [];
  if (kept.length > 0) spares.set(address, kept);
  else spares.delete(address);
}
