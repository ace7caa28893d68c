// What can run out in a cluster: the room of the store and of quotas, and the time of certificates.

import { element } from "./line.js";
import { Table } from "./table.js";

/** @typedef {{dir: string, bytes: number, max_bytes: number}} Quota */
/** @typedef {{addr: string, subject: string, ca?: boolean, due?: string, expires?: string}} Certificate */
/** @typedef {{look: string, cells: Record<string, string>}} Row */

/**
 * The part of a node's status that these tables show.
 * @typedef {{bytes: number, max_bytes: number, quotas?: Quota[], certificates?: Certificate[], time: string}} Status
 */

// The percentages from which the verdict says "nearly full" and "full".
const NEARLY_FULL = 90;
const FULL = 99;

/** The sections "Storage" and "Certificates". */
export class Limits {
  element = element("div", "limits");
  #room = new Table("The store and its quotas", { Directory: "path", State: "look", Size: "amount", Limit: "amount" });
  #certificates = new Table("Certificates of nodes and CAs", { Of: "address", State: "look", Expires: "amount" });
  #noRoom = element("p", "note", "The size is shown to users that may read all files.");
  #noTLS = element("p", "note", "The cluster runs without TLS.");

  constructor() {
    const storage = element("section", "scroll storage");
    storage.append(element("h2", "", "Storage"), this.#room.element, this.#noRoom);
    const certificates = element("section", "scroll certificates");
    certificates.append(element("h2", "", "Certificates"), this.#certificates.element, this.#noTLS);
    this.element.append(storage, certificates);
    this.element.hidden = true;
  }

  /** @param {Status} status */
  show({ bytes, max_bytes, quotas = [], certificates = [], time }) {
    const room = bytes > 0 ? [{ dir: "the store", bytes, max_bytes }, ...quotas] : quotas;
    this.#room.show(room.map(roomRow));
    this.#room.element.hidden = room.length === 0;
    this.#noRoom.hidden = bytes > 0;

    const rows = certificates.map((one) => certificateRow(one, Date.parse(time)));
    const distinct = new Map(rows.map((row) => [JSON.stringify(row.cells), row])); // nodes share their CAs
    this.#certificates.show([...distinct.keys()].sort().map((key) => distinct.get(key)));
    this.#certificates.element.hidden = rows.length === 0;
    this.#noTLS.hidden = rows.length > 0;
    this.element.hidden = false;
  }
}

/**
 * @param {Quota} quota
 * @returns {Row}
 */
function roomRow({ dir, bytes, max_bytes: most }) {
  const cells = { Directory: dir, Size: decimalSize(bytes) };
  if (most < 0) return { look: "free", cells: { ...cells, State: "no limit" } };
  const percent = Math.floor((100 * bytes) / Math.max(most, 1));
  const look = percent >= FULL ? "bad" : percent >= NEARLY_FULL ? "weak" : "well";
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
