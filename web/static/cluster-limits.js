// Shows how full the store and the quotas are, and when the certificates expire.

import { element } from "./line.js";
import { Table } from "./table.js";

/** @typedef {{dir?: string, bytes: number, max_bytes: number, state?: "nearly full" | "full"}} Storage */
/** @typedef {{addr: string, subject: string, ca?: boolean, due?: string, expires?: string}} Certificate */
/** @typedef {{look: string, cells: Record<string, string>}} Row */

/**
 * The part of /v1/cluster that these tables show.
 * @typedef {{storage?: Storage[], restricted?: boolean, node: {certificates?: Certificate[], time: string}}} Cluster
 */

const LOOKS = { "nearly full": "weak", full: "bad" };

/** The sections "Storage" and "Certificates". */
export class Limits {
  element = element("div", "limits");
  #room = new Table("The store and its quotas", { Directory: "path", State: "look", Size: "amount", Limit: "amount" });
  #certificates = new Table("Certificates of nodes and CAs", { Of: "address", State: "look", Expires: "amount" });
  #noRoom = element("p", "note", "You are not permitted to see the store's size: that needs the permission monitor.");
  #noTLS = element("p", "note", "The cluster runs without TLS.");

  constructor() {
    const storage = element("section", "scroll storage");
    storage.append(element("h2", "", "Storage"), this.#room.element, this.#noRoom);
    const certificates = element("section", "scroll certificates");
    certificates.append(element("h2", "", "Certificates"), this.#certificates.element, this.#noTLS);
    this.element.append(storage, certificates);
    this.element.hidden = true;
  }

  /** @param {Cluster} cluster */
  show({ storage = [], restricted = false, node: { certificates = [], time } }) {
    this.#room.show(storage.map(roomRow));
    this.#room.element.hidden = storage.length === 0;
    this.#noRoom.hidden = !restricted;

    const rows = certificates.map((one) => certificateRow(one, Date.parse(time)));
    const distinct = new Map(rows.map((row) => [JSON.stringify(row.cells), row])); // nodes share their CAs
    this.#certificates.show([...distinct.keys()].sort().map((key) => distinct.get(key)));
    this.#certificates.element.hidden = rows.length === 0;
    this.#noTLS.hidden = rows.length > 0;
    this.element.hidden = false;
  }
}

/**
 * @param {Storage} storage
 * @returns {Row}
 */
function roomRow({ dir = "the store", bytes, max_bytes: most, state }) {
  const cells = { Directory: dir, Size: decimalSize(bytes) };
  if (most < 0) return { look: "free", cells: { ...cells, State: "no limit" } };
  const percent = Math.floor((100 * bytes) / Math.max(most, 1));
  const look = state ? LOOKS[state] : "well";
  return { look, cells: { ...cells, State: `${percent} % used`, Limit: decimalSize(most) } };
}

/**
 * Returns a size in the units of quotas and of doozer status.
 * @param {number} bytes
 * @returns {string}
 */
function decimalSize(bytes) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(bytes, 1)) / 3));
  return `${Number((bytes / 1000 ** power).toFixed(1))} ${["B", "kB", "MB", "GB", "TB"][power]}`;
}

/**
 * @param {Certificate} certificate
 * @param {number} now the time of the cluster
 * @returns {Row}
 */
function certificateRow({ addr, subject, ca, due, expires }, now) {
  const Of = ca ? `CA ${subject}` : addr;
  if (!expires || !due) return { look: "well", cells: { Of, State: "renewed by the node" } };
  const Expires = `${expires.slice(0, 16).replace("T", " ")} UTC`;
  if (now > Date.parse(expires)) return { look: "bad", cells: { Of, Expires, State: "expired" } };
  if (now > Date.parse(due)) return { look: "weak", cells: { Of, Expires, State: "expires soon" } };
  return { look: "well", cells: { Of, Expires, State: "valid" } };
}
