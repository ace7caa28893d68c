// The view of the busiest clients of all nodes. Only administrators and monitors get the list.

import { getJSON } from "./api.js";
import { button } from "./button.js";
import { describeAge, describeSilence, explainRead, followSilence, isRefusal, kindOf } from "./failure.js";
import { element } from "./line.js";
import { login, loginButton } from "./login.js";
import { withStorage } from "./storage.js";
import { Table, write } from "./table.js";
import { size } from "./value.js";

const EVERY = 2_000; // ms between two requests
const PATIENCE = 5_000; // ms that an answer may take; the node waits 2 s for the others
const ROWS = 50;

const GROUPINGS = ["client", "user", "address"];
const ORDERS = ["load", "requests", "bytes", "watches", "sessions", "refusals", "connections", "waiting"];
const COLUMNS = {
  User: "user",
  Address: "address",
  "Requests/s": "figure",
  "In/s": "figure",
  "Out/s": "figure",
  Watches: "figure",
  Sessions: "figure",
  "Refused/s": "figure",
  Connections: "figure",
  "Waiting writes": "figure",
  Ports: "ports",
  Nodes: "host",
};

/**
 * A row of /v1/clients.
 * @typedef {object} Client
 * @property {string} user
 * @property {string} addr
 * @property {string} [conn]
 * @property {string[]} [ports]
 * @property {string[]} [nodes]
 * @property {number} requests_per_s
 * @property {number} received_bytes_per_s
 * @property {number} sent_bytes_per_s
 * @property {number} refusals_per_s
 * @property {number} connections
 * @property {number} watches
 * @property {number} sessions
 * @property {number} [waiting_writes]
 */

/** @param {number} n */
const figure = (n) => n.toLocaleString("en", { maximumFractionDigits: n < 10 ? 1 : 0 });

/**
 * Returns the texts of a row, by the names of the columns.
 * @param {Client} client
 * @param {string} by the grouping
 */
function cellsOf(client, by) {
  return {
    User: { text: by === "address" ? "(all)" : client.user || "(no user)", isBoxed: true },
    Address: { text: by === "user" ? "(all)" : (client.conn ?? client.addr), isBoxed: true },
    "Requests/s": figure(client.requests_per_s),
    "In/s": size(Math.round(client.received_bytes_per_s)),
    "Out/s": size(Math.round(client.sent_bytes_per_s)),
    Watches: figure(client.watches),
    Sessions: figure(client.sessions),
    "Refused/s": figure(client.refusals_per_s),
    Connections: figure(client.connections),
    "Waiting writes": figure(client.waiting_writes ?? 0),
    Ports: client.ports?.join(", "),
    Nodes: client.nodes?.join(", "),
  };
}

/** A view as views.js describes it. It asks the node only while it is in sight. */
export class ClientsView {
  #target;
  #asOf = 0; // when the table was read, in ms
  #problem = element("p", "asof");
  #content = element("div");
  #table = new Table("The busiest clients", COLUMNS);
  #query = { by: "client", sort: "load", limit: ROWS };
  /** @type {AbortController | null} */
  #shown = null;
  #logIn = loginButton("Log in as an administrator", "clients?limit=1", () => this.show());

  /** @param {HTMLElement} target */
  constructor(target) {
    this.#target = target;
    this.#problem.setAttribute("role", "status");
    const choices = element("div", "choices");
    choices.append(this.#choice("Group by", "by", GROUPINGS), this.#choice("Sort by", "sort", ORDERS));
    const frame = element("div", "scroll");
    frame.append(this.#table.element);
    const note =
      `Up to ${ROWS} clients of all nodes. Rates are averages of the last 5 to 10 seconds. ` +
      "An address has a port if one connection causes most of its load.";
    this.#content.append(choices, frame, element("p", "note", note));
    this.#content.hidden = this.#logIn.hidden = true;
    target.append(this.#problem, this.#logIn, this.#content);
    followSilence(() => describeSilence() && !this.#content.hidden && this.#showProblem(describeSilence()));
  }

  show() {
    this.#shown?.abort();
    this.#shown = new AbortController();
    void this.#follow(this.#shown.signal);
  }

  hide() {
    this.#shown?.abort();
    this.#content.hidden = true; // its figures would be old at the next visit
  }

  refresh() {
    this.show();
  }

  changed() {
    // The list does not depend on files.
  }

  /**
   * Returns the buttons that set a parameter of the request. The browser remembers the choice.
   * @param {string} label
   * @param {"by" | "sort"} name
   * @param {string[]} words
   */
  #choice(label, name, words) {
    const key = `clients-${name}`;
    withStorage((storage) => {
      this.#query[name] = words.find((word) => word === storage.getItem(key)) ?? this.#query[name];
    });
    const group = element("div", "", label);
    group.setAttribute("role", "group");
    group.setAttribute("aria-label", label);
    const mark = () => {
      for (const one of group.children) one.setAttribute("aria-pressed", String(one.textContent === this.#query[name]));
    };
    for (const word of words) {
      const choose = () => {
        this.#query[name] = word;
        withStorage((storage) => storage.setItem(key, word));
        mark();
        this.show();
      };
      group.append(button(word, choose));
    }
    mark();
    return group;
  }

  /** @param {AbortSignal} gone */
  async #follow(gone) {
    while (!gone.aborted) {
      if (!document.hidden) await this.#look(gone);
      await new Promise((resolve) => setTimeout(resolve, EVERY));
    }
  }

  /** @param {AbortSignal} gone */
  async #look(gone) {
    const signal = AbortSignal.any([gone, AbortSignal.timeout(PATIENCE)]);
    try {
      /** @type {{clients: Client[], missing?: {addr: string, error: string}[]}} */
      const list = await getJSON("clients", this.#query, signal);
      this.#logIn.hidden = true;
      this.#asOf = Date.now();
      this.#target.classList.remove("outdated");
      const missing = (list.missing ?? []).map(({ addr, error }) => `The clients of ${addr} are missing: ${error}.`);
      write(this.#problem, missing.join(" "));
      this.#table.show(list.clients.map((client) => ({ cells: cellsOf(client, this.#query.by) })));
      this.#content.hidden = false;
    } catch (err) {
      if (gone.aborted) return;
      const isDenied = kindOf(err) === "permission";
      if (isDenied) this.hide(); // each further request would be a line in the audit log
      if (isRefusal(err)) this.#content.hidden = true;
      this.#showProblem(isDenied ? "You are not permitted to see the clients: only administrators and monitors are." : explainRead(err, "the clients"));
      this.#logIn.hidden = !isDenied || login.user !== ""; // the node asks a user for no other password
    }
  }

  /**
   * Says why there is no new list, and marks the table as old if there is one.
   * @param {string} why
   */
  #showProblem(why) {
    const isOld = !this.#content.hidden;
    this.#target.classList.toggle("outdated", isOld);
    write(this.#problem, isOld ? `${why} ${describeAge(this.#asOf)}` : why);
  }
}
