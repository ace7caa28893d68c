// The view of services, locks and sessions. The node lists them all, and the stream tells when to ask again.

import { drainButtons } from "./drain.js";
import { followSilence } from "./failure.js";
import { wordsOf } from "./filter.js";
import { FilterField } from "./filterfield.js";
import { GONE_COLUMNS, limitsOfGone, ownerCell, rowOfGone } from "./gone.js";
import { element } from "./line.js";
import { LOCK_COLUMNS, rowOfSession, rowsOfLock, SESSION_COLUMNS } from "./lock-rows.js";
import { login } from "./login.js";
import { format } from "./moment.js";
import { showOutcome } from "./outcome.js";
import { concernsInstances, describeCounts, instanceOf, servicesOf } from "./owned.js";
import { describeProblems, Reading } from "./reading.js";
import { Table, write } from "./table.js";
import { plural } from "./value.js";

const MOST = 500; // rows of a table that the page filters itself
const TICK = 1_000; // ms between two updates of the times in the queues
const POLL = 5_000; // ms between two requests for the sessions if the stream is quiet, which also notice a lost node or login
const LOOKS = { unhealthy: "bad", unusable: "bad", warning: "weak", draining: "weak", drained: "weak", healthy: "well", "no check": "free" };

export class ServicesView {
  #target;
  #notice = element("p", "notice"); // about the end of a session
  #outcome = element("p", "outcome"); // of a drain
  #report = null; // the DrainReport in #outcome, which follows its instance
  #tree; // returns the tree
  #sessionFiles = 0; // the number of files in /ctl/sess after the last change
  #filter = null; // null while the view is hidden
  #field;
  #ticker = 0;
  #instanceList = new Reading("the instances", "services", () => ({ gone: 1, "gone-filter": wordsOf(this.#filter) }), () => this.#takeInstances());
  #sessionList = new Reading("the locks and sessions", "sessions", () => ({ filter: wordsOf(this.#filter) }), () => this.#drawSessions());
  #instances = []; // those of #instanceList, from instanceOf
  #nextExpiry = Infinity; // when the first of their drains ends by its TTL, in ms
  #problem = element("p", "asof");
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
  #locks = new Part("Locks and elections", "No locks are held.", LOCK_COLUMNS);
  #sessions = new Part("Sessions", "There are no sessions.", SESSION_COLUMNS, "You see only the sessions of files that you may read.");

  constructor(target, route, tree) {
    this.#target = target;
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
    followSilence(() => this.#filter !== null && this.#drawInstances()); // the next tick draws the sessions
  }

  show({ filter }) {
    const isSame = filter === this.#filter;
    this.#filter = filter;
    this.#instanceList.soon(); // also after a new tree, with which the user's rights can have changed
    this.#sessionList.soon();
    if (isSame) return;
    this.#field.show(filter);
    this.#report = null;
    write(this.#notice, "");
    write(this.#outcome, "");
    this.#ticker ||= setInterval(() => this.#tick(), TICK);
    this.#drawInstances();
    this.#drawSessions();
  }

  hide() {
    clearInterval(this.#ticker);
    this.#ticker = 0;
    this.#instanceList.stop();
    this.#sessionList.stop();
    this.#instances = [];
    this.#nextExpiry = Infinity;
    this.#filter = null;
  }

  // The renewals of sessions cause no request: they delete no file, and leave the number of sessions as it is.
  changed(files) {
    const ofInstances = files.filter(concernsInstances);
    if (ofInstances.length > 0) this.#instanceList.soon(ofInstances);

    const before = this.#sessionFiles;
    this.#sessionFiles = this.#tree().find("/ctl/sess")?.live ?? 0;
    const locks = new Set(this.#sessionList.answer?.locks.list.map(({ path }) => path));
    const ofSessions = files.filter(({ path, del }) =>
      path.startsWith("/ctl/sess/") ? del || this.#sessionFiles !== before : path.startsWith("/ctl/link/") || locks.has(path.slice(0, path.lastIndexOf("/"))),
    );
    if (ofSessions.length > 0) this.#sessionList.soon(ofSessions);
  }

  // A drain can expire without a change of a file, if its mark has a longer drain too.
  #tick() {
    if (document.hidden) return;
    const isDoubtful = this.#sessionList.problem || this.#instanceList.isCutOff || document.body.classList.contains("stale");
    this.#instanceList.refreshAfter(Date.now() >= this.#nextExpiry ? 0 : isDoubtful ? POLL : Infinity);
    this.#sessionList.refreshAfter(POLL);
    this.#drawReport();
    this.#drawSessions();
  }

  #takeInstances() {
    const { answer, asOf } = this.#instanceList;
    this.#instances = answer?.instances.map((one) => instanceOf(one, asOf)) ?? [];
    const drains = this.#instances.flatMap((one) => one.drains);
    this.#nextExpiry = asOf + drains.reduce((least, drain) => Math.min(least, drain.time_left_ms ?? Infinity), Infinity);
    this.#drawInstances();
  }

  #drawInstances() {
    const { answer, problem } = this.#instanceList;
    this.#drawProblems();
    this.#drawReport();
    if (!answer) {
      write(this.#summary, "");
      this.#services.clear();
      this.#gone.clear();
      return;
    }

    const passes = testOfTexts(this.#filter);
    const services = servicesOf(this.#instances, answer.services);
    const { length } = this.#instances;
    write(this.#summary, length > 0 ? `${plural(services.length, "service")}, ${plural(length, "instance")}: ${describeCounts(answer.counts)}` : "");
    const say = problem ? null : (outcome) => this.#say(outcome);
    const groups = services.map((service) => rowsOfService(service, passes, say)).filter((rows) => rows.length > 0);
    this.#services.isPartial = login.isRestricted;
    this.#services.show(groups.flat(), groups.length, services.length);
    this.#gone.show(answer.gone, passes, login.isRestricted, this.#filter !== "");
  }

  #drawSessions() {
    const { answer, asOf, problem } = this.#sessionList;
    this.#drawProblems();
    this.#locks.isPartial = this.#sessions.isPartial = login.isRestricted;
    if (!answer) {
      this.#locks.clear();
      this.#sessions.clear();
      return;
    }

    const { locks, sessions } = answer;
    const say = problem ? null : (text) => this.#notify(text);
    const rows = locks.list.flatMap((lock) => rowsOfLock(lock, problem ? 0 : Date.now() - asOf, say));
    this.#locks.showListed(rows, locks, "more lock");
    this.#sessions.showListed(sessions.list.map(rowOfSession), sessions, "more session");
  }

  #drawProblems() {
    const problems = describeProblems([this.#instanceList, this.#sessionList]);
    write(this.#problem, problems);
    this.#target.classList.toggle("outdated", problems !== "");
  }

  #drawReport() {
    const { answer, problem } = this.#instanceList;
    if (this.#report) write(this.#outcome, this.#report.describe(answer && !problem ? answer.rev : 0, this.#instances));
  }

  // The button with the focus may be gone soon.
  #say(outcome) {
    if (this.#filter === null) return;
    this.#report = typeof outcome === "string" ? null : outcome;
    if (this.#report) this.#instanceList.soon([outcome]);
    else showOutcome(this.#outcome, outcome);
    this.#drawReport();
    const focused = document.activeElement;
    if (focused?.matches("td.action *, body, #services")) this.#outcome.focus();
  }

  #notify(text) {
    showOutcome(this.#notice, text);
    if (!document.activeElement?.matches("input, dialog *")) this.#notice.focus(); // the button may be gone soon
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

// A heading with the counts of all instances of a service, and the instances that pass. No rows if none does. Without say,
// the rows have no buttons.
function rowsOfService({ service, instances, counts, look }, passes, say) {
  const rows = instances
    .filter((one) => passes([one.path, one.state, one.stateName, one.reason, one.drainText, one.details, one.address, one.routing, one.tags, one.by], one.session))
    .map((one) => {
      const { path, instance, state, reason, drainText, details, address, routing, tags, session, by, time } = one;
      const cells = {
        Name: instance,
        Health: { text: (reason ? `${state}: ` : drainText ? `${state} ` : state) + drainText, stored: details },
        Address: { stored: address },
        Routing: routing,
        Tags: { stored: tags },
        "Registered by": ownerCell(by),
        Since: time ? format(new Date(time)) : "",
      };
      if (say) Object.assign(cells, drainButtons(one, say));
      return { key: path, session, look: LOOKS[state], cells };
    });
  return rows.length > 0 ? [{ key: service, look, heading: true, cells: { Name: service, Health: describeCounts(counts) } }, ...rows] : [];
}

// GoneParts shows the instances that are gone. Those of services that are down stand above the present instances, where an
// operator looks first. The others stand below, so that a deployment pushes nothing out of sight.
class GoneParts {
  above = element("section", "departed down");
  below = element("section", "departed others");
  #down = new Part("Gone from services that are down", "", GONE_COLUMNS);
  #others = new Part("Gone from running services", "None is known to have left within the last day.", GONE_COLUMNS);
  #limits = element("p", "note shortfall");

  constructor() {
    this.above.append(...this.#down.elements);
    this.below.append(...this.#others.elements);
    this.clear();
  }

  clear() {
    this.above.hidden = true;
    this.below.hidden = true;
  }

  // list is the field "gone" of /v1/services. The node filters it, because it has room only for a few instances of each service.
  show(list, passes, isRestricted, isFiltered) {
    const instances = list?.instances ?? [];
    const rowsOf = (isDown) => instances.filter((one) => one.service_down === isDown).map(rowOfGone);
    this.#others.isPartial = isRestricted;
    this.#others.isFiltered = isFiltered;
    this.#down.showPassing(rowsOf(true), passes);
    this.#others.showPassing(rowsOf(false), passes);
    this.above.hidden = this.#down.shown.length === 0;
    this.below.hidden = false;

    const first = this.above.hidden ? this.below : this.above;
    if (this.#limits.parentNode !== first) first.append(this.#limits);
    write(this.#limits, limitsOfGone(list));
  }
}

// Part is a table with its heading, or a sentence if it is empty.
class Part {
  isPartial = false; // whether permissions may hide rows
  isFiltered = false; // whether the total counts only the things that pass a filter
  shown = []; // the rows in the table
  #table;
  #count = element("span", "count");
  #frame = element("div", "scroll");
  #note = element("p", "note");
  #none;
  #partial; // the note below the rows if permissions may hide others

  constructor(title, none, columns, partial = "") {
    this.#partial = partial;
    this.#table = new Table(title, columns);
    this.#none = none;
    this.#frame.append(this.#table.element);
    const heading = element("h2", "", `${title} `);
    heading.append(this.#count);
    this.#frame.hidden = true;
    this.elements = [heading, this.#frame, this.#note];
  }

  // Shows neither rows nor a count, because they are not known.
  clear() {
    this.#fill([], "", "");
  }

  // Shows the rows whose texts pass a test.
  showPassing(all, passes) {
    const rows = all.filter(({ texts, session }) => passes(texts, session));
    this.show(rows, rows.length, all.length);
  }

  // Shows the first rows, which are about found things of a total.
  show(rows, found, total) {
    this.#showFound(rows.slice(0, MOST), found, total, rows.length - MOST, "more row");
  }

  // Shows the rows for a list that the node has filtered and cut. more names the things that it has left out.
  showListed(rows, { list, found, total }, more) {
    this.#showFound(rows, found, total, found - list.length, more);
  }

  #showFound(rows, found, total, omitted, more) {
    const number = (n) => n.toLocaleString("en");
    const none = this.isPartial ? "None that you may see." : this.#none;
    let note = this.isPartial ? this.#partial : "";
    if (omitted > 0) note = `And ${plural(omitted, more)}. The filter finds them.`;
    else if (found === 0) note = total === 0 && !this.isFiltered ? none : "Nothing matches the filter.";
    this.#fill(rows, found === total ? number(total) : `${number(found)} of ${number(total)}`, note);
  }

  #fill(rows, count, note) {
    write(this.#count, count);
    write(this.#note, note);
    this.#frame.hidden = rows.length === 0;
    this.shown = rows;
    this.#table.show(rows);
  }
}
