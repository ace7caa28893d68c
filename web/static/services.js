// The view of services, locks and sessions. It reads the tree that the stream keeps up to date.

import { FilterField } from "./filterfield.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { format } from "./moment.js";
import { concerns, countsOf, instancesOf, locksOf, ownersOf, servicesOf } from "./owned.js";
import { Table, write } from "./table.js";
import { plural } from "./value.js";

const MOST = 500; // rows of a table
const REST = 300; // ms between two drawings, however many sessions are renewed
const LOOKS = { unhealthy: "bad", healthy: "well", "no check": "free" };

export class ServicesView {
  #tree; // returns the tree
  #filter = null; // null while the view is hidden
  #field;
  #latest = new Latest(REST, async () => this.#draw());
  #summary = element("p", "counts");

  #services = new Part("Services", 'No service has registered. The command "doozer register" keeps one in this list while it runs.', {
    Name: "instance",
    Health: "look",
    Address: "address",
    "Registered by": "by",
    Since: "since",
  });
  #locks = new Part("Locks and elections", "No locks are held.", {
    Path: "path",
    Holder: "by",
    Value: "address",
    Token: "token",
    Waiting: "waiting",
  });
  #sessions = new Part("Sessions", "There are no sessions.", { Session: "node", Owner: "by", Files: "waiting" });

  constructor(target, route, tree) {
    this.#tree = tree;
    this.#field = new FilterField(route, () => target.focus(), { placeholder: "Filter: name, address, unhealthy…", label: "Filter by any text" });
    target.tabIndex = -1;
    target.append(this.#field.element, this.#summary, ...[this.#services, this.#locks, this.#sessions].flatMap((part) => part.elements));
  }

  show({ filter }) {
    if (filter === this.#filter) return;
    this.#filter = filter;
    this.#field.show(filter);
    this.#latest.now();
  }

  hide() {
    this.#latest.stop();
    this.#filter = null;
  }

  changed(files) {
    if (files.some(concerns)) this.#latest.soon();
  }

  #draw() {
    const owners = ownersOf(this.#tree());
    const passes = testOfTexts(this.#filter);
    const instances = instancesOf(owners);
    const services = servicesOf(instances);
    write(this.#summary, instances.length > 0 ? `${plural(services.length, "service")}, ${plural(instances.length, "instance")}: ${countsOf(instances)}` : "");

    const groups = services.map((service) => rowsOfService(service, passes)).filter((rows) => rows.length > 0);
    this.#services.show(groups.flat(), groups.length, services.length);
    this.#locks.showPassing(
      locksOf(owners).map(({ path, by, value, token, waiting }) => ({ Path: path, Holder: by, Value: value, Token: String(token), Waiting: String(waiting) })),
      passes,
    );
    this.#sessions.showPassing(
      [...owners.sessions].map(([name, { label, files }]) => ({ Session: name, Owner: label, Files: String(files.length) })),
      passes,
    );
  }
}

// The test of a row's texts that a filter stands for: each of its words occurs in one of them, in any case. The word
// "healthy" does not find "unhealthy".
function testOfTexts(filter) {
  const words = filter.toLowerCase().split(/\s+/);
  return (texts) => {
    const all = texts.join("\n").toLowerCase();
    return words.every((word) => (word === "healthy" ? /\bhealthy/.test(all) : all.includes(word)));
  };
}

// A heading with the counts of all instances of a service, and the instances that pass. No rows if none does.
function rowsOfService({ service, instances, look }, passes) {
  const rows = instances
    .filter(({ instance, state, reason, address, by }) => passes([`/services/${service}/${instance}`, state, reason, address, by]))
    .map(({ instance, state, reason, address, by, time }) => ({
      look: LOOKS[state],
      cells: { Name: instance, Health: reason ? `${state}: ${reason}` : state, Address: address, "Registered by": by, Since: time ? format(new Date(time)) : "" },
    }));
  return rows.length > 0 ? [{ look, heading: true, cells: { Name: service, Health: countsOf(instances) } }, ...rows] : [];
}

// Part is a table with its heading, or a sentence if it is empty.
class Part {
  #table;
  #count = element("span", "count");
  #frame = element("div", "scroll");
  #note = element("p", "note");
  #none;

  constructor(title, none, columns) {
    this.#table = new Table(title, columns);
    this.#none = none;
    this.#frame.append(this.#table.element);
    const heading = element("h2", "", `${title} `);
    heading.append(this.#count);
    this.elements = [heading, this.#frame, this.#note];
  }

  // Shows the rows that pass a test, each given by its cells.
  showPassing(all, passes) {
    const rows = all.filter((cells) => passes(Object.values(cells))).map((cells) => ({ cells }));
    this.show(rows, rows.length, all.length);
  }

  // Shows rows, which are about found things of a total.
  show(rows, found, total) {
    const number = (n) => n.toLocaleString("en");
    write(this.#count, found === total ? number(total) : `${number(found)} of ${number(total)}`);
    this.#frame.hidden = rows.length === 0;
    this.#table.show(rows.slice(0, MOST));
    if (rows.length > MOST) write(this.#note, `And ${plural(rows.length - MOST, "more row")}. The filter finds them.`);
    else write(this.#note, total === 0 ? this.#none : found === 0 ? "Nothing matches the filter." : "");
  }
}
