// The fields of a registered instance. Nodes parse its value, and send the fields with its file.
import type { File } from "./files.js";
import { decode } from "./values.js";

/** The address and the settings of a server, parsed from the value that it has registered. */
export interface Endpoint {
  /** The address for use in a URL: host:port, or only the host if there is no port. An IPv6 address has brackets. */
  readonly address: string;
  /** An IP address without brackets, or a host name in lower case. */
  readonly host: string;
  /** The server's port, or 0 if the registered value names none. */
  readonly port: number;
  /** As in a DNS SRV record, only the instances with the lowest priority should get requests. The default is 0. */
  readonly priority: number;
  /** The instance's relative share of the requests, among the instances with the same priority. The default is 1. */
  readonly weight: number;
  readonly tags: readonly string[];
  /** The further keys of the registered JSON. A value that is no string is there as JSON. */
  readonly meta: Readonly<Record<string, string>>;
}

/** The fields of a usable instance. The instances with the lowest `rank` are active, and get requests in proportion to `share`. */
export interface UsableFields extends Omit<Endpoint, "tags" | "meta"> {
  readonly tags?: readonly string[];
  readonly meta?: Readonly<Record<string, string>>;
  readonly warning?: boolean;
  readonly rank: number;
  readonly share: number;
}

/** The key `instance` in a node's JSON and in a saved copy: the fields, or why the value is no address. */
export type InstanceFields = UsableFields | { readonly unusable: string };

/** A file that has its fields if it was read for a discovery. */
export interface InstanceFile extends File {
  instance?: InstanceFields;
}

/** The directory in which DNS, templates and Prometheus look for services by default. */
export const services = "/services/";

/** Returns the directory of a service. A name without a slash, such as "www", stands for a directory in /services. */
export const directoryOf = (service: string): string => (typeof service === "string" && /^[^/]+\/?$/.test(service) ? services + service : service);

/** Returns the fields of a file. It reads the value only if no node has sent them, as for a saved copy of release 1.11.0. */
export function fieldsOf({ instance, value }: InstanceFile): InstanceFields {
  try {
    return instance ?? readRawValue(value);
  } catch {
    return { unusable: "its value is no address that a client can connect to" };
  }
}

/** Reads "host", "host:port" or a JSON object. Throws if the value is unusable. */
function readRawValue(value: Uint8Array): UsableFields {
  const text = decode(value).trim().replace(/^(["'])(.*)\1$/s, "$2");
  const entries = Object.entries(text.startsWith("{") ? JSON.parse(text) : { host: text }).filter(([, field]) => field !== null);
  const told: Record<string, unknown> = Object.fromEntries(entries.map(([key, field]) => [key.toLowerCase(), field]));
  if (typeof told.host !== "string") throw new TypeError("no host");

  const [, inBrackets, bare, digits] = /^(?:\[(.+)\]|([^:]+))(?::(0*[1-9]\d*))?$/.exec(told.host) ?? [];
  const host = readHost(inBrackets ?? bare ?? told.host);
  const [port, priority, weight] = [readNumber(digits ?? told.port ?? 0), readNumber(told.priority ?? 0), readNumber(told.weight ?? 1)];
  const tags = typeof told.tags === "string" ? told.tags.split(",").flatMap((tag) => tag.trim() || []) : (told.tags ?? []);
  if (!Array.isArray(tags) || tags.some((tag) => typeof (tag ?? "") !== "string")) throw new TypeError("invalid tags");
  if (readNumber(told.port ?? 0) && readNumber(told.port) !== port) throw new RangeError("two ports");
  const address = (host.includes(":") ? `[${host}]` : host) + (port ? `:${port}` : "");
  const meta = text.startsWith("{") ? readMeta(text) : {};
  return { address, host, port, priority, weight, tags: tags.map((tag) => tag ?? ""), meta, rank: 2 * priority + (weight ? 0 : 1), share: weight || 1 };
}

/** Returns the metadata in a JSON object. Numbers keep their digits if the runtime has `JSON.rawJSON`. */
function readMeta(text: string): Record<string, string> {
  const { rawJSON } = JSON as { rawJSON?: (source?: string) => object };
  const keepDigits = (_: string, field: unknown, context?: { source?: string }) => (typeof field === "number" && rawJSON ? rawJSON(context?.source) : field);
  const pairs = Object.entries(JSON.parse(text, keepDigits)).flatMap(([key, field]): [string, unknown][] => {
    if (/^meta$/i.test(key) && field instanceof Object && !Array.isArray(field)) return Object.entries(field); // A raw number has no prototype.
    return /^(host|port|priority|weight|tags)$/i.test(key) ? [] : [[key, field]];
  });
  return Object.fromEntries(pairs.filter(([, field]) => field !== null).map(([key, field]) => [key, typeof field === "string" ? field : JSON.stringify(field)]));
}

function readNumber(field: unknown): number {
  const number = typeof field === "string" && /^\d[\d.e+-]*$/i.test(field) ? Number(field) : field;
  if (typeof number !== "number" || number !== (number & 0xffff)) throw new RangeError("invalid number");
  return number;
}

/** Returns the canonical form of an IP address or a host name. */
function readHost(given: string): string {
  const name = given.toLowerCase().replace(/\.$/, "");
  const isIPv6 = /^[\da-f.]*:[\da-f:.]+$/.test(name);
  const parsed = new URL(`http://${isIPv6 ? `[${name}]` : name}`).hostname.replace(/^\[|\]$/g, "");
  const isName = parsed === name && name.length <= 253 && name.split(".").every((label) => /^[a-z\d](?:[\w-]{0,61}[a-z\d])?$/.test(label));
  if (!(isIPv6 || isName) || ["0.0.0.0", "::"].includes(parsed)) throw new RangeError("invalid host");
  const mapped = /^::ffff:(\w+):(\w+)$/.exec(parsed)?.slice(1).map((group) => Number.parseInt(group, 16));
  return mapped?.flatMap((group) => [group >> 8, group & 0xff]).join(".") ?? parsed;
}
