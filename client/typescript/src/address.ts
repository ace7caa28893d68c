// Parses the value of a registered instance into its address. The rules are those of the Go package internal/meta/services, and
// client/testdata/instances.json tests them for all languages.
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
}

type Fields = Omit<Endpoint, "address">;

const services = "/services/"; // the directory in which DNS, templates and Prometheus look for services by default
const maxNumber = 65_535; // the greatest valid port, priority or weight
const defaults = { port: 0, priority: 0, weight: 1, tags: [] };
const ipv4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
const label = /^[a-z\d](?:[\w-]{0,61}[a-z\d])?$/;
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;

/** Returns the directory of a service. A name without a slash, such as "www", stands for a directory in /services. */
export const directoryOf = (service: string): string => (typeof service === "string" && /^[^/]+\/?$/.test(service) ? services + service : service);

/**
 * Parses a registered value: an IP address or a host name, with or without a port, or a JSON object. Throws an error that says why the
 * value is unusable.
 */
export function parseEndpoint(value: Uint8Array): Endpoint {
  const text = decodeStrictly(value).trim().replace(/^(["'])(.*)\1$/s, "$2");
  const fields = text.startsWith("{") ? parseObject(text) : { ...defaults, ...splitPort(text) };
  const host = normalizeHost(fields.host);
  const address = (host.includes(":") ? `[${host}]` : host) + (fields.port ? `:${fields.port}` : "");
  return { address, host, port: fields.port, priority: fields.priority, weight: fields.weight, tags: Object.freeze(fields.tags) };
}

/**
 * Returns an instance's rank. Instances are ranked by priority, and within a priority those of weight 0 come last. Only the instances of
 * the lowest rank get requests; the others are standbys.
 */
export const rankOf = ({ priority, weight }: Endpoint): number => 2 * priority + (weight === 0 ? 1 : 0);

/**
 * Returns why service discovery would ignore a registered file, or undefined if there is nothing to warn of. A file outside of /services
 * may have any value, so it is reported only if its value looks like host:port.
 */
export function whyLeftOut(path: string, value: Uint8Array): string | undefined {
  try {
    parseEndpoint(value);
    return undefined;
  } catch (why) {
    return path.startsWith(services) || /^\s*(["']?)[^/{\s]*:\d+\1\s*$/.test(decode(value)) ? (why as Error).message : undefined;
  }
}

/** Reports whether callers may take a file for a server: it is below /services, or its value is an address with a port. */
export function isInstance(path: string, value: Uint8Array): boolean {
  try {
    return path.startsWith(services) || parseEndpoint(value).port !== 0;
  } catch {
    return false;
  }
}

/** Decodes a value by its byte order mark, as `decode` does. Throws for invalid UTF-16, and for text in another wide encoding. */
function decodeStrictly(value: Uint8Array): string {
  try {
    const text = decode(value, { fatal: true });
    if (!text.includes("\0")) return text; // UTF-32, and UTF-16 without a mark, decode to null characters
  } catch {
    // the UTF-16 is invalid
  }
  throw new Error("it is neither in UTF-8, nor in UTF-16 with a byte order mark: save it as UTF-8");
}

/** Returns the shortest form of an IP address without its IPv6 zone, or undefined if the text is no IP address. */
function parseIP(text: string): string | undefined {
  if (ipv4.test(text)) return text;
  const digits = /^([\da-f.]*:[\da-f:.]+)(?:%.+)?$/i.exec(text)?.[1];
  try {
    return digits && new URL(`http://[${digits}]`).hostname.slice(1, -1);
  } catch {
    return undefined;
  }
}

/** Splits "host:port" into its parts. The port is 0 if the text has none. */
function splitPort(text: string): { host: string; port: number } {
  if (!text.includes(":") || parseIP(text)) return { host: text, port: 0 };
  if (/^\[.*\]$/.test(text) && parseIP(text.slice(1, -1))) return { host: text.slice(1, -1), port: 0 };
  const [, inBrackets, bare, digits] = /^(?:\[([^[\]]*)\]|([^:[\]]*)):([^:[\]]*)$/.exec(text) ?? [];
  if (digits === undefined) throw new Error("it is not host:port");
  if (!/^0*[1-9]\d*$/.test(digits) || Number(digits) > maxNumber) throw new Error(`its port is not a number from 1 to ${maxNumber}`);
  return { host: inBrackets ?? bare ?? "", port: Number(digits) };
}

/** Parses the JSON form of a registered value. Keys are case-insensitive. Unknown keys are ignored, since other programs may use them. */
function parseObject(text: string): Fields {
  let told: Map<string, unknown>;
  try {
    const entries = Object.entries(JSON.parse(text) as object).filter(([, field]) => field !== null);
    told = new Map(entries.map(([name, field]) => [name.toLowerCase(), field]));
  } catch {
    throw new Error("its JSON is invalid");
  }
  const number = (name: "port" | "priority" | "weight") => parseNumber(name, told.get(name) ?? defaults[name]);
  const fields = { port: number("port"), priority: number("priority"), weight: number("weight"), tags: parseTags(told.get("tags") ?? []) };

  const given = told.get("host") ?? "";
  if (typeof given !== "string") throw new Error("in its JSON, host has to be text");
  if (given === "") throw new Error('it has no host: its JSON needs the address in the key "host"');
  const { host, port } = splitPort(given);
  if (port && fields.port && port !== fields.port) throw new Error(`in its JSON, host has port ${port}, and port is ${fields.port}`);
  return { ...fields, host, port: port || fields.port };
}

/** Parses a port, a priority or a weight. The number may be a JSON string, since many templates write quotes around it. */
function parseNumber(name: string, field: unknown): number {
  const number = typeof field === "string" && jsonNumber.test(field) ? Number(field) : field;
  // `Math.abs` turns -0 into 0.
  if (typeof number === "number" && Number.isInteger(number) && number >= 0 && number <= maxNumber) return Math.abs(number);
  throw new Error(`in its JSON, ${name} has to be a whole number from 0 to ${maxNumber}`);
}

/** Parses the tags of an instance: a JSON list, or a string with commas between the tags. */
function parseTags(field: unknown): string[] {
  if (typeof field === "string") return field.split(",").map((tag) => tag.trim()).filter((tag) => tag !== "");
  if (Array.isArray(field) && field.every((tag) => typeof tag === "string" || tag === null)) return field.map((tag) => tag ?? "");
  throw new Error("in its JSON, tags have to be text");
}

/** Returns the canonical form of an IP address or a host name, or throws if no client can connect to it. */
function normalizeHost(host: string): string {
  const address = parseIP(host);
  if (address && host.includes("%")) throw new Error("its address is valid on one machine only");
  if (address === "0.0.0.0" || address === "::") throw new Error(`${host} stands for all addresses of a machine, and no client can connect to it`);
  if (address) return unmap(address);

  const name = host.toLowerCase().replace(/\.$/, "");
  if (name === "") throw new Error("it has no host");
  if (name.length > 253 || /(?:^|\.)\d+$/.test(name) || !name.split(".").every((part) => label.test(part))) {
    throw new Error("it is neither an address nor a host name");
  }
  return name;
}

/** Returns the IPv4 address in an IPv4-mapped IPv6 address, and any other address unchanged. */
function unmap(address: string): string {
  const groups = /^::ffff:(\w+):(\w+)$/.exec(address)?.slice(1).map((group) => Number.parseInt(group, 16));
  return groups?.flatMap((group) => [group >> 8, group & 0xff]).join(".") ?? address;
}
