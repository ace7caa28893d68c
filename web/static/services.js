// The view of services, locks and sessions. The node lists the instances. The rest is from the tree that the stream keeps up to date.

import { getJSON } from "./api.js";
import { confirmAction } from "./confirm.js";
import { drainButtons } from "./drain.js";
import { attempt } from "./files.js";
import { FilterField } from "./filterfield.js";
import { GONE_COLUMNS, limitsOfGone, rowOfGone } from "./gone.js";
import { Latest } from "./latest.js";
import { element } from "./line.js";
import { format } from "./moment.js";
import { concernsInstances, concernsSessions, countsOf, instanceOf, locksOf, ownersOf, servicesOf } from "./owned.js";
import { requestWrite } from "./resend.js";
import { format as addressOf } from "./route.js";
import { SessionLabels } from "./session-labels.js";
import { Table, write } from "./table.js";
import { plural } from "./value.js";

const MOST = 500; // rows of a table
const REST = 300; // ms between two drawings, however many sessions are renewed
const RETRY = 2_000; // ms before the next request for the instances after an error
const LOOKS = { unhealthy: "bad", unusable: "bad", draining: "weak", drained: "weak", healthy: "well", "no check": "free" };

export class ServicesView {
  isRestricted = false; // whether the user has rules, and is no administrator
  #labels = new SessionLabels();
  #notice = element("p", "notice");
  #outcome = element("p", "outcome"); // of a drain
  #tree; // returns the tree
  #filter = null; // null while the view is hidden
  #field;
  #latest = new Latest(REST, (signal) => this.#draw(signal));
  #instances = null; // null until the node has listed them
  #listing = new Latest(REST, (signal) => this.#readInstances(signal));
  #problem = element("p", "outcome"); // of that request
  #summary = element("p", "counts");
  #gone = new GoneParts();

  #services = new Part("Services", 'No service is registered. The command "doozer register" keeps one in this list while it runs.', {
    Name: "instance",
    Health: "look",
    Address: "address",
    Routing: "routing",
    Tags: "tags",
    "Registered by": "by",
    Since: "since",
    " ": "action",
    "": "action",
  });
  #locks = new Part("Locks and elections", "No locks are held.", {
    Path: "path",
    Holder: "by",
    Value: "address",
    Token: "token",
    Waiting: "waiting",
    "": "action",
  });
  #sessions = new Part("Sessions", "There are no sessions.", { Session: "node", Owner: "by", Files: "waiting" });

  constructor(target, route, tree) {
    this.#tree = tree;
    this.#field = new FilterField(route, () => target.focus(), { placeholder: "Filter: name, tag, unhealthy…", label: "Filter by any text" });
    target.tabIndex = -1;
    this.#notice.role = "status";
    this.#notice.tabIndex = -1;
    this.#outcome.role = "status";
    this.#outcome.tabIndex = -1;
    this.#problem.role = "alert";
    target.append(this.#field.element, this.#outcome, this.#problem, this.#summary, this.#gone.above, ...this.#services.elements, this.#gone.below);
    target.append(...this.#locks.elements, this.#notice, ...this.#sessions.elements);
  }

  show({ filter }) {
    this.#listing.soon(); // also after a new tree, with which the user's rights can have changed
    if (filter === this.#filter) return;
    this.#filter = filter;
    this.#field.show(filter);
    write(this.#notice, "");
    write(this.#outcome, "");
    this.#latest.now();
  }

  hide() {
    this.#latest.stop();
    this.#listing.stop();
    this.#instances = null;
    this.#filter = null;
  }

  changed(files) {
    const ofInstances = files.filter(concernsInstances);
    if (ofInstances.length > 0) this.#listing.soon(ofInstances);
    if (files.some(concernsSessions)) this.#latest.soon();
  }

  // A long list takes the node longer, so the next request waits that much longer. Returns the revision of the answer,
  // which behind a balancer can be older than the stream.
  async #readInstances(signal) {
    const began = Date.now();
    let pause = RETRY;
    let answer;
    try {
      answer = await getJSON("services", { local: 1, gone: 1 }, signal);
      this.#gone.list = answer.gone;
      this.#instances = answer.instances.map((one) => instanceOf(one, began));
      write(this.#problem, "");
      this.#latest.now();
      pause = Math.min(3 * (Date.now() - began), RETRY);
    } catch (err) {
      signal.throwIfAborted();
      write(this.#problem, `The instances cannot be read, so this list may be out of date: ${err.message}`);
      this.#listing.soon();
    }
    await new Promise((resolve) => setTimeout(resolve, pause));
    return answer?.rev;
  }

  async #draw(signal) {
    const owners = ownersOf(this.#tree(), this.isRestricted ? this.#labels.known : undefined);
    const passes = testOfTexts(this.#filter);
    const instances = this.#instances ?? [];
    const services = servicesOf(instances);
    write(this.#summary, instances.length > 0 ? `${plural(services.length, "service")}, ${plural(instances.length, "instance")}: ${countsOf(instances)}` : "");

    const groups = services.map((service) => rowsOfService(service, passes, (text) => this.#say(text))).filter((rows) => rows.length > 0);
    const locks = locksOf(owners).map((lock) => this.#rowOfLock(lock, owners));
    const sessions = [...owners.sessions].map(([session, { label, files }]) => ({
      session,
      texts: [session, label],
      cells: { Session: session, Owner: label, Files: String(files.length) },
    }));
    const parts = [this.#locks, this.#services, this.#sessions];
    for (const part of parts) part.isPartial = this.isRestricted;
    if (this.#instances) this.#services.show(groups.flat(), groups.length, services.length);
    if (this.#instances) this.#gone.show(passes, this.isRestricted);
    this.#locks.showPassing(locks, passes);
    this.#sessions.showPassing(sessions, passes);

    if (!this.isRestricted) return;
    this.#labels.keep(new Set(owners.links.values()));
    const inSight = [this.#locks, this.#sessions].flatMap(({ shown }) => shown.map(({ session }) => session));
    const wanted = [...inSight, ...[...owners.sessions.keys()].slice(0, MOST)]; // the filter also reads labels
    const hasLearnt = await this.#labels.learn(wanted.filter((name) => owners.sessions.has(name)), signal);
    if (hasLearnt && !signal.aborted) this.#latest.soon();
  }

  // The rows change their order, so the button with the focus may now stand for another instance, or be gone.
  #say(text) {
    write(this.#outcome, text);
    const focused = document.activeElement;
    if (focused?.matches("td.action *, body")) this.#outcome.focus({ preventScroll: focused === document.body });
  }

  // The path leads to the holder's file, and the holder to its session with all its locks and services.
  #rowOfLock(lock, { sessions }) {
    const { path, file, session, by, value, token, waiting, rank, limit } = lock;
    const cells = {
      Path: { text: path, href: addressOf({ path: file }) },
      Holder: { text: limit > 1 ? `${by} (${rank} of ${limit})` : by, href: addressOf({ view: "services", filter: session }) },
      Value: { stored: value },
      Token: String(token),
      Waiting: String(waiting),
      "": this.isRestricted || !session ? "" : { text: "End session", act: () => this.#endHolder(lock, sessions.get(session).files.length) },
    };
    return { lock: path, session, texts: [path, by, value, token], cells };
  }

  // Ends the session of a lock's holder, unless it has released the lock meanwhile.
  async #endHolder({ path, file, token, session, by }, files) {
    const details = [
      "The holder may still run. It loses the lock when it hears from the cluster.",
      `The session's locks and services end with it: ${plural(files, "file")} in all.`,
    ];
    const when = element("select", "field");
    when.append(new Option("When the holder has had time to stop", "1"), new Option("At once: I have stopped the holder", "0"));
    const field = element("label", "reason-field", "Pass its locks on");
    field.append(when);
    if (!(await confirmAction({ question: `End the session of ${by}, which holds ${path}?`, details, action: "End the session", field }))) return;

    const query = new URLSearchParams({ revoke: when.value, place: file, token: String(token) });
    const end = () => requestWrite("DELETE", `sessions/${encodeURIComponent(session)}?${query}`, {});
    const later = when.value === "1" ? " Its locks pass on within its lease and lock-delay." : "";
    write(this.#notice, await attempt(`The session of ${by} has ended.${later}`, end, `${by} no longer holds ${path}. No session was ended.`));
    this.#notice.focus(); // the button now stands for the next holder
  }
}

// The test of a row's texts that a filter stands for: each of its words occurs in one of them, in any case. The word
// "healthy" does not find "unhealthy". A row's session counts only by its whole name, since short words occur in random names.
function testOfTexts(filter) {
  const words = filter.toLowerCase().split(/\s+/);
  return (texts, session) => {
    const all = texts.join("\n").toLowerCase();
    return filter === session || words.every((word) => (word === "healthy" ? /\bhealthy/.test(all) : all.includes(word)));
  };
}

// A heading with the counts of all instances of a service, and the instances that pass. No rows if none does.
function rowsOfService({ service, instances, look }, passes, say) {
  const rows = instances
    .filter(({ path, state, reason, details, address, routing, tags, session, by }) => passes([path, state, reason, details, address, routing, tags, by], session))
    .map((one) => {
      const { instance, state, reason, details, address, routing, tags, session, by, time } = one;
      const cells = {
        Name: instance,
        Health: { text: reason ? `${state}: ` : details ? `${state} ` : state, stored: details },
        Address: { stored: address },
        Routing: routing,
        Tags: { stored: tags },
        "Registered by": { text: by, isBoxed: true },
        Since: time ? format(new Date(time)) : "",
      };
      Object.assign(cells, drainButtons(one, instances, say));
      return { session, look: LOOKS[state], cells };
    });
  return rows.length > 0 ? [{ look, heading: true, cells: { Name: service, Health: countsOf(instances) } }, ...rows] : [];
}

// GoneParts shows the instances that are gone. Those of services that are down stand above the present instances, where an
// operator looks first. The others stand below, so that a deployment pushes nothing out of sight.
class GoneParts {
  list; // the field "gone" of /v1/services
  above = element("section", "departed down");
  below = element("section", "departed others");
  #down = new Part("Gone from services that are down", "", GONE_COLUMNS);
  #others = new Part("Gone from running services", "None is known to have left within the last day.", GONE_COLUMNS);
  #limits = element("p", "note shortfall");

  constructor() {
    this.above.append(...this.#down.elements);
    this.below.append(...this.#others.elements);
    this.above.hidden = true;
    this.below.hidden = true;
  }

  show(passes, isRestricted) {
    const instances = this.list?.instances ?? [];
    const rowsOf = (isDown) => instances.filter((one) => one.service_down === isDown).map(rowOfGone);
    this.#others.isPartial = isRestricted;
    this.#down.showPassing(rowsOf(true), passes);
    this.#others.showPassing(rowsOf(false), passes);
    this.above.hidden = this.#down.shown.length === 0;
    this.below.hidden = false;

    const first = this.above.hidden ? this.below : this.above;
    if (this.#limits.parentNode !== first) first.append(this.#limits);
    write(this.#limits, limitsOfGone(this.list));
  }
}

// Part is a table with its heading, or a sentence if it is empty.
class Part {
  isPartial = false; // whether permissions may hide rows
  shown = []; // the rows in the table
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
    this.#frame.hidden = true;
    this.elements = [heading, this.#frame, this.#note];
  }

  // Shows the rows whose texts pass a test. The rows of a semaphore's holders count as one lock.
  showPassing(all, passes) {
    const rows = all.filter(({ texts, session }) => passes(texts, session));
    const count = (some) => new Set(some.map((row) => row.lock ?? row)).size;
    this.show(rows, count(rows), count(all));
  }

  // Shows rows, which are about found things of a total.
  show(rows, found, total) {
    const number = (n) => n.toLocaleString("en");
    write(this.#count, found === total ? number(total) : `${number(found)} of ${number(total)}`);
    this.#frame.hidden = rows.length === 0;
    this.shown = rows.slice(0, MOST);
    this.#table.show(this.shown);
    const none = this.isPartial ? "None that you may see." : this.#none;
    if (rows.length > MOST) write(this.#note, `And ${plural(rows.length - MOST, "more row")}. The filter finds them.`);
    else write(this.#note, total === 0 ? none : found === 0 ? "Nothing matches the filter." : "");
  }
}
