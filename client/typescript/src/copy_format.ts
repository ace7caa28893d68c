// The text of a mirror's saved copy. doc/proto.md describes it.

import type { InstanceFields, InstanceFile } from "./instance_fields.js";
import { valueIn } from "./values.js";
import { newFile } from "./walk.js";

/** Identifies the mirror that a saved copy belongs to. A copy is used only for the same glob, user and cluster. */
export interface Source {
  addresses: string[];
  glob: string;
  user: string;
  /** True for a discovery, which uses the fields of instances. It can share a copy with a mirror of the same glob. */
  instances?: boolean;
}

/** The files of a mirror at a revision. */
export interface Snapshot {
  files: Iterable<InstanceFile>;
  rev: number;
  /** When a node last confirmed that the files were current, by `Date.now()`. */
  time: number;
  /** The id that the files' cluster had before any recovery, or "" if that is unknown. */
  cluster: string;
}

const version = 1;
const partSize = 1 << 16; // characters that are encoded at a time, so that a large copy does not stall the program

/**
 * Returns the text of a saved copy up to its first file. The time has a fixed length and lies in the first disk sector, so it can be
 * overwritten in place.
 */
export function encodeHead({ addresses, glob, user }: Source, { rev, time, cluster }: Snapshot): string {
  const inSeconds = new Date(time).toISOString().replace(/\.\d+/, "");
  return `${JSON.stringify({ version, time: inSeconds, addresses, glob, user, cluster, rev }).slice(0, -1)},"files":[`;
}

/** Splits the beginning of a saved copy into its time and the text after the time. The time is NaN if `head` is not from a saved copy. */
export function splitHead(head: string): { time: number; rest: string } {
  const [, time = "", rest = ""] = /^\{"version":1,"time":"([^"]{20})"(.*)$/s.exec(head) ?? [];
  return { time: Date.parse(time), rest };
}

/** Returns whether `start` could be the beginning of a saved copy. A truncated or empty copy also passes. */
export function beginsCopy(start: string): boolean {
  const compact = start.replace(/\s/g, "");
  return /^\{"version":\d+,"time":"/.test(compact) || `{"version":${version},"time":"`.startsWith(compact);
}

/** Returns whether the saved copy `text` has files, and is known to come from another cluster than `cluster`. */
export function hasFilesOfOther(text: string, cluster: string): boolean {
  try {
    const told = JSON.parse(text) as { files: unknown[]; cluster?: string };
    return told.files.length > 0 && !!told.cluster && !!cluster && told.cluster !== cluster;
  } catch {
    return false; // The copy is damaged, so it has nothing worth keeping.
  }
}

/** Yields the text of a copy in parts, with one file on each line. */
export function* encodeCopy(source: Source, snapshot: Snapshot): Generator<string, void, undefined> {
  let part = encodeHead(source, snapshot);
  let separator = "\n";
  for (const file of snapshot.files) {
    part += separator + JSON.stringify({ path: file.path, rev: file.rev, ...encodeValue(file.value), instance: file.instance });
    separator = ",\n";
    if (part.length < partSize) continue;
    yield part;
    part = "";
  }
  yield `${part}]}\n`;
}

/** Encodes a file's value for JSON: as text if it is valid UTF-8, keeping a byte order mark, and otherwise as base64. */
function encodeValue(value: Uint8Array): { value: string } | { base64: string } {
  try {
    return { value: new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(value) };
  } catch {
    return { base64: value.toBase64() };
  }
}

/** The error for a saved copy that belongs to other addresses, another glob or another user. */
export class OtherSource extends Error {}

type Fields = Record<string, unknown>;

/**
 * Parses the text of a saved copy, or throws an error that says why the copy must not be used. `answering` is the id of the cluster that
 * the client has reached, or "". A copy from that cluster is valid even if all addresses have changed.
 */
export function decodeCopy(text: string, source: Source, answering: string): Snapshot {
  let told: Fields;
  try {
    told = { ...JSON.parse(text) };
  } catch {
    throw new Error("it is damaged"); // The JSON parser's own message could reveal a part of a file's value.
  }
  const { addresses, glob, user, rev, time, files } = told;
  if (told.version !== version) throw new Error(`it is no saved copy of version ${version}`);
  const cluster = typeof told.cluster === "string" ? told.cluster : "";
  const sharesAddress = Array.isArray(addresses) && source.addresses.some((address) => addresses.includes(address));
  if (!sharesAddress && !(cluster && cluster === answering)) throw new OtherSource("it is for other addresses");
  if (glob !== source.glob) throw new OtherSource("it is for another glob");
  if (user !== source.user) throw new OtherSource("it is for another user");

  const confirmed = typeof time === "string" ? Date.parse(time) : Number.NaN;
  if (!isRev(rev) || Number.isNaN(confirmed) || !Array.isArray(files)) throw new Error("it is damaged");
  return { files: files.map((file) => decodeFile({ ...file }, source)), rev, time: confirmed, cluster };
}

const isRev = (rev: unknown): rev is number => Number.isSafeInteger(rev) && (rev as number) >= 0;

/** Reports whether the key `instance` of a file is complete. Otherwise a discovery reads the file's value. */
function isInstanceFields(told: unknown): told is InstanceFields {
  const { unusable, address, host, port, priority, weight, rank, share, tags = [], meta = {} }: Fields = Object(told);
  if (unusable !== undefined) return typeof unusable === "string";
  if (!Array.isArray(tags) || !meta || typeof meta !== "object") return false;
  return [port, priority, weight, rank, share].every(Number.isInteger) && [address, host, ...tags, ...Object.values(meta)].every((text) => typeof text === "string");
}

function decodeFile({ path, rev, value, base64, instance }: Fields, source: Source): InstanceFile {
  const bytes = typeof base64 === "string" ? valueIn({ base64 }) : typeof value === "string" ? valueIn({ value }) : undefined;
  if (typeof path !== "string" || !path.startsWith("/") || !isRev(rev) || !bytes) throw new Error("it is damaged");
  return newFile(path, bytes, rev, source.instances && isInstanceFields(instance) ? instance : undefined);
}
