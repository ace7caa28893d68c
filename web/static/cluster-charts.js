// The work of this node in the last minutes: as charts, and as a table of the same figures.

import { Chart, decades, even } from "./chart.js";
import { element } from "./line.js";

const count = (n) => n.toLocaleString("en");

// A time in microseconds, as text for people.
function time(us) {
  const [n, unit] = us < 1_000 ? [us, "µs"] : us < 1_000_000 ? [us / 1_000, "ms"] : [us / 1_000_000, "s"];
  return `${Number(n.toPrecision(3))} ${unit}`;
}

const SPAN = { most: 300, from: "5 min ago" }; // the server keeps this many samples, one a second
const COUNTS = { scaled: even, write: count, ...SPAN };
const TIMES = { scaled: decades, write: time, ...SPAN };

// A latency of 0 means that there was nothing to measure.
const latency = (key) => (sample) => sample[key] || undefined;

const COLUMNS = [
  ["Writes", (s) => s.writes, count],
  ["Write p50", latency("write_p50_us"), time],
  ["Write p99", latency("write_p99_us"), time],
  ["Reads", (s) => s.reads, count],
  ["Read p50", latency("read_p50_us"), time],
  ["Read p99", latency("read_p99_us"), time],
  ["Watch events", (s) => s.events, count],
];

export class Charts {
  element = element("section", "charts");
  #charts = [
    new Chart("Writes per second", [{ name: "", of: (s) => s.writes }], COUNTS),
    new Chart("Reads per second", [{ name: "", of: (s) => s.reads }], COUNTS),
    new Chart("Watch events per second", [{ name: "", of: (s) => s.events }], COUNTS),
    new Chart("Write latency", percentiles("write"), TIMES),
    new Chart("Read latency", percentiles("read"), TIMES),
  ];
  #stats = { every_ms: 1000, samples: [] };
  #table = element("table", "figures");

  constructor() {
    const details = element("details");
    details.append(element("summary", "", "These figures as a table"), this.#table);
    // An open table does not change, because people cannot read figures that change each second.
    details.addEventListener("toggle", () => this.#table.replaceChildren(...(details.open ? this.#figures() : [])));
    this.element.append(...this.#charts.map((chart) => chart.element), details);
  }

  show(stats) {
    this.#stats = stats;
    for (const chart of this.#charts) chart.show(stats.samples, stats.every_ms);
  }

  #figures() {
    const { samples, every_ms: every } = this.#stats;
    const head = element("thead");
    head.append(row("th", ["Seconds ago", ...COLUMNS.map(([name]) => name)]));
    const body = element("tbody");
    for (const [i, sample] of samples.toReversed().entries()) {
      const values = COLUMNS.map(([, of, write]) => (of(sample) === undefined ? "" : write(of(sample))));
      body.append(row("td", [String(Math.round((i * every) / 1000)), ...values]));
    }
    return [element("caption", "", `Each second up to ${new Date().toLocaleTimeString()}`), head, body];
  }
}

function percentiles(what) {
  return ["p50", "p99"].map((name) => ({ name, of: latency(`${what}_${name}_us`) }));
}

function row(tag, texts) {
  const tr = element("tr");
  tr.append(...texts.map((text) => element(tag, "", text)));
  return tr;
}
