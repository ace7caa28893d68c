// The view of the cluster: its nodes, and the recent work of this node. The banner says how it is.

import { getJSON } from "./api.js";
import { Charts } from "./cluster-charts.js";
import { Limits } from "./cluster-limits.js";
import { newNodes, rowsOf } from "./cluster-nodes.js";
import { Recovery } from "./cluster-recovery.js";
import { describeAge, explainRead, isRefusal } from "./failure.js";
import { element } from "./line.js";
import { write } from "./table.js";

const EVERY = 1_000; // ms between two requests
const PATIENCE = 3_000; // ms that an answer may take

const HIDDEN = "not permitted";

// Facts about this node only, from its status. Those about the whole tree are hidden from a restricted user.
const FACTS = [
  ["Read lease", (node) => (node.lease_ms === 0 ? "no" : "yes")],
  ["Oldest revision kept", (node) => node.first_kept],
  ["Clients", (node, restricted) => (restricted ? HIDDEN : node.clients)],
  ["Sessions", (node, restricted) => (restricted ? HIDDEN : node.sessions)],
];

export class ClusterView {
  #element;
  #stale = element("p", "asof");
  #content = element("div", "content");
  #noCharts = element("p", "note", "You are not permitted to see the charts: they need the permission monitor.");
  #nodes = newNodes();
  #limits = new Limits();
  #recovery = new Recovery();
  #facts = FACTS.map(() => element("dd"));
  #charts = new Charts();
  #shown = null; // aborted when the view is hidden
  #looked = 0; // when the last answer came

  constructor(target) {
    this.#element = target;
    this.#stale.setAttribute("role", "status");
    const frame = element("div", "scroll");
    frame.append(this.#nodes.element);
    const facts = element("dl", "of-node");
    FACTS.forEach(([name], i) => {
      const pair = element("div"); // so that name and value wrap together
      pair.append(element("dt", "", name), this.#facts[i]);
      facts.append(pair);
    });
    this.#content.append(frame, this.#limits.element, this.#recovery.element, element("h2", "", "This node"), facts, this.#noCharts, this.#charts.element);
    this.#element.append(this.#stale, this.#content);
  }

  show() {
    if (this.#shown) return;
    this.#shown = new AbortController();
    this.#content.hidden = true; // its figures are from the last visit
    write(this.#stale, "");
    this.#follow(this.#shown.signal);
  }

  hide() {
    this.#shown?.abort();
    this.#shown = null;
  }

  changed() {}

  async #follow(gone) {
    while (!gone.aborted) {
      if (!document.hidden) await this.#look(gone);
      await new Promise((resolve) => setTimeout(resolve, EVERY));
    }
  }

  async #look(gone) {
    const signal = AbortSignal.any([gone, AbortSignal.timeout(PATIENCE)]);
    try {
      const [cluster, stats] = await Promise.all([getJSON("cluster", {}, signal), getJSON("stats", {}, signal)]);
      this.#looked = Date.now();
      this.#show(cluster, stats);
    } catch (err) {
      if (!gone.aborted) this.#old(err);
    }
  }

  #show(cluster, stats) {
    this.#element.classList.remove("outdated");
    write(this.#stale, "");
    this.#nodes.show(rowsOf(cluster));
    this.#limits.show(cluster);
    this.#recovery.show(cluster);
    FACTS.forEach(([, of], i) => write(this.#facts[i], String(of(cluster.node, cluster.restricted))));
    this.#content.hidden = false;
    this.#noCharts.hidden = !cluster.restricted;
    this.#charts.element.hidden = Boolean(cluster.restricted);
    this.#charts.show(stats);
  }

  // Keeps what is shown, but marks it as old, unless the user may no longer see it.
  #old(err) {
    this.#element.classList.add("outdated");
    if (isRefusal(err)) this.#content.hidden = true;
    const why = explainRead(err, "the state of the cluster");
    write(this.#stale, this.#content.hidden ? why : `${why} ${describeAge(this.#looked)}`);
  }
}
