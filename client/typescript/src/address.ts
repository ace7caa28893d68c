// Parses the value of a registered instance. The rules are those of internal/services: see testdata/instances.json.
import { decode } from "./values.js";

/** What a registered value says about its server. */
export interface Endpoint {
  /** As it stands in a URL: host:port, or the host if there is no port. An IPv6 address has brackets. */
  readonly address: string;
  /** An IP address without brackets, or a host name in lower case. */
  readonly host: string;
  /** 0 if the value has no port. */
  readonly port: number;
  /** As in an SRV record: the lowest priority gets the requests. 0 by default. */
  readonly priority: number;
  /** The share of the requests within a priority. 1 by default. */
  readonly weight: number;
  readonly tags: readonly string[];
}

type Fields = Omit<Endpoint, "address">;

const services = "/services/"; // where DNS, templates and Prometheus look by default
const maxNumber = 65_535; // of a port, a priority or a weight
const defaults = { port: 0, priority: 0, weight: 1, tags: [] };
const ipv4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
const label = /^[a-z\d](?:[\w-]{0,61}[a-z\d])?$/;
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;

/** Parses an address or a host name, with or without a port, or a JSON object. The error says why the value is unusable. */
export function parseEndpoint(value: Uint8Array): Endpoint {
  const text = decodeStrictly(value).trim().replace(/^(["'])(.*)\1$/s, "$2");
  const fields = text.startsWith("{") ? parseObject(text) : { ...defaults, ...splitPort(text) };
  const host = normalizeHost(fields.host);
  const address = (host.includes(":") ? `[${host}]` : host) + (fields.port ? `:${fields.port}` : "");
  return { address, host, port: fields.port, priority: fields.priority, weight: fields.weight, tags: Object.freeze(fields.tags) };
}

/** Orders instances by priority, and within a priority those of weight 0 last. All but the lowest rank are standbys. */
export const rankOf = ({ priority, weight }: Endpoint): number => 2 * priority + (weight === 0 ? 1 : 0);

/** Returns why callers get no address from a registered file, if that is so. Outside of `services`, only host:port has to be an address. */
export function whyLeftOut(path: string, value: Uint8Array): string | undefined {
  try {
    parseEndpoint(value);
    return undefined;
  } catch (why) {
    return path.startsWith(services) || /^\s*(["']?)[^/{\s]*:\d+\1\s*$/.test(decode(value)) ? (why as Error).message : undefined;
  }
}

/** Is `decode`, but throws for UTF-32, for invalid UTF-16, and for UTF-16 without a byte order mark. */
function decodeStrictly(value: Uint8Array): string {
  const head = Array.from(value.subarray(0, 4), (byte) => byte.toString(16).padStart(2, "0")).join(" ");
  const unreadable = () => new Error("the text is in UTF-16 or UTF-32 and cannot be read: save it as UTF-8");
  if (/^(?:ff fe 00 00|00 00 fe ff|(?:(?!00).. 00 ?){2}|(?:00 (?!00).. ?){2})$/.test(head)) throw unreadable();
  if (!/^(?:ff fe|fe ff)/.test(head)) return decode(value);
  try {
    return new TextDecoder(head.startsWith("ff") ? "utf-16le" : "utf-16be", { fatal: true }).decode(value);
  } catch {
    throw unreadable();
  }
}

/** Returns the shortest form of an IP address without its zone, or undefined for another text. */
function parseIP(text: string): string | undefined {
  if (ipv4.test(text)) return text;
  const digits = /^([\da-f.]*:[\da-f:.]+)(?:%.+)?$/i.exec(text)?.[1];
  try {
    return digits && new URL(`http://[${digits}]`).hostname.slice(1, -1);
  } catch {
    return undefined;
  }
}

/** The port is 0 if there is none. */
function splitPort(text: string): { host: string; port: number } {
  if (!text.includes(":") || parseIP(text)) return { host: text, port: 0 };
  if (/^\[.*\]$/.test(text) && parseIP(text.slice(1, -1))) return { host: text.slice(1, -1), port: 0 };
  const [, inBrackets, bare, digits] = /^(?:\[([^[\]]*)\]|([^:[\]]*)):([^:[\]]*)$/.exec(text) ?? [];
  if (digits === undefined) throw new Error("it is not host:port");
  if (!/^0*[1-9]\d*$/.test(digits) || Number(digits) > maxNumber) throw new Error(`its port is not a number from 1 to ${maxNumber}`);
  return { host: inBrackets ?? bare ?? "", port: Number(digits) };
}

/** Reads a JSON object. The case of its keys does not count, and unknown keys are for other readers of the file. */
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

/** A number may have quotes, since many templates write them. */
function parseNumber(name: string, field: unknown): number {
  const number = typeof field === "string" && jsonNumber.test(field) ? Number(field) : field;
  if (typeof number === "number" && Number.isInteger(number) && number >= 0 && number <= maxNumber) return Math.abs(number); // not -0
  throw new Error(`in its JSON, ${name} has to be a number from 0 to ${maxNumber}`);
}

/** Tags are a list, or text with commas between them. */
function parseTags(field: unknown): string[] {
  if (typeof field === "string") return field.split(",").map((tag) => tag.trim()).filter((tag) => tag !== "");
  if (Array.isArray(field) && field.every((tag) => typeof tag === "string" || tag === null)) return field.map((tag) => tag ?? "");
  throw new Error("in its JSON, tags have to be text");
}

/** Returns the one form of an address or a host name, or throws if no client can connect to it. */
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
