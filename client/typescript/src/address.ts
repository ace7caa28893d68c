// Whether a registered value is an address that callers can use. The rules are those of internal/services: see testdata/addresses.json.
import { decode } from "./values.js";

const services = "/services/"; // where DNS, templates and Prometheus look by default
const maxNumber = 65_535; // of a port, a priority or a weight
const ipv4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;
const label = /^[a-z\d](?:[\w-]{0,61}[a-z\d])?$/;

/** Returns why callers get no address from a registered file, if that is so. Outside of `services`, only host:port has to be an address. */
export function whyLeftOut(path: string, value: Uint8Array): string | undefined {
  const text = decode(value).trim().replace(/^(["'])(.*)\1$/s, "$2");
  try {
    checkHost(text.startsWith("{") ? hostInObject(text) : splitPort(text).host);
    return undefined;
  } catch (why) {
    return path.startsWith(services) || /^[^/{\s]*:\d+$/.test(text) ? (why as Error).message : undefined;
  }
}

/** Returns the shortest form of an IP address without its zone, or undefined for another text. */
function parseIP(text: string): string | undefined {
  if (ipv4.test(text)) return text;
  try {
    return new URL(`http://[${/^([\da-f:.]+)(?:%.+)?$/i.exec(text)?.[1]}]`).hostname.slice(1, -1);
  } catch {
    return undefined;
  }
}

/** The port is 0 if there is none. */
function splitPort(text: string): { host: string; port: number } {
  if (!text.includes(":") || parseIP(text)) return { host: text, port: 0 };
  if (/^\[.*\]$/.test(text) && parseIP(text.slice(1, -1))) return { host: text.slice(1, -1), port: 0 };
  const [, inBrackets, bare, digits] = /^(?:\[([^[\]]*)\]|([^:[\]]*)):([^:]*)$/.exec(text) ?? [];
  if (digits === undefined) throw new Error("it is not host:port");
  if (!/^0*[1-9]\d*$/.test(digits) || Number(digits) > maxNumber) throw new Error(`its port is not a number from 1 to ${maxNumber}`);
  return { host: inBrackets ?? bare ?? "", port: Number(digits) };
}

function hostInObject(text: string): string {
  let told: Map<string, unknown>;
  try {
    told = new Map(Object.entries(JSON.parse(text) as object).map(([name, field]) => [name.toLowerCase(), field]));
  } catch {
    throw new Error("its JSON is invalid");
  }
  for (const name of ["port", "priority", "weight"]) {
    const field = told.get(name) ?? 0;
    const isWhole = typeof field !== "object" && /^\d+(?:\.0+)?$/.test(String(field));
    if (!isWhole || Number(field) > maxNumber) throw new Error(`in its JSON, ${name} has to be a number from 0 to ${maxNumber}`);
  }
  const given = told.get("host") ?? "";
  if (typeof given !== "string" || [told.get("tags") ?? []].flat().some((tag) => typeof tag !== "string")) {
    throw new Error("in its JSON, host and tags have to be text");
  }
  if (given === "") throw new Error('it has no host: its JSON needs the address in the key "host"');

  const { host, port } = splitPort(given);
  if (port && ![0, port].includes(Number(told.get("port") ?? 0))) throw new Error("its JSON has two different ports");
  return host;
}

function checkHost(host: string): void {
  const address = parseIP(host);
  if (address && host.includes("%")) throw new Error("its address is valid on one machine only");
  if (address === "0.0.0.0" || address === "::") throw new Error(`${host} stands for all addresses of a machine, and no client can connect to it`);
  if (address) return;
  const name = host.toLowerCase().replace(/\.$/, "");
  if (name === "") throw new Error("it has no host");
  if (name.length > 253 || /(?:^|\.)\d+$/.test(name) || !name.split(".").every((part) => label.test(part))) {
    throw new Error("it is neither an address nor a host name");
  }
}
