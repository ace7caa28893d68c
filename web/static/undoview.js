// The undo of the file panel, and of a command in the view "Changes". It shows the difference first, and asks.

import { button } from "./button.js";
import { confirmAction } from "./confirm.js";
import { explainWrite } from "./files.js";
import { element } from "./line.js";
import { changeAt, timeOf } from "./log.js";
import { Reason } from "./reason.js";
import { showMore } from "./show-more.js";
import {
  changedSince, commit, commitParts, compareStates, explainUndo, findDiffering, planUndo, refusedMove, some, statesOf, willExpire,
} from "./undo.js";
import { nameRevision } from "./value.js";

const MOST = 50; // differences shown at first, and for each click
const MOST_NAMED = 5; // paths in a sentence
const MAY_HIDE = "Files that you may not read are left out, if there are any.";

export class Undo {
  element = element("div", "undo");
  #path;
  #say; // (text): shows the progress and the outcome of the writes
  #past = 0; // the revision that the page shows; 0: now
  #deletion = 0; // the revision at which the user has deleted the directory, until that is undone
  #reason = new Reason(); // it stays until its undo is written
  #isBusy = false; // whether it asks or writes
  #planning = new AbortController();
  #button = button("", () => this.#plan(this.#goal()));
  #answer = element("div"); // why there is no question

  constructor(path, say) {
    this.#path = path;
    this.#say = say;
    this.#answer.tabIndex = -1;
    this.#button.title = "shows the difference first, and asks";
    const head = element("div", "head");
    head.append(element("h2", "", "History"), this.#button);
    this.element.append(head, this.#answer);
    this.element.addEventListener("keydown", (e) => {
      if (e.key !== "Escape" || !this.#answer.hasChildNodes()) return;
      e.preventDefault(); // the panel must not close
      this.#end();
    });
  }

  // Offers what fits to the state that the panel shows, or nothing. With hasRows, the rows of a history have the actions for
  // the present.
  offer(isOffered, past, hasRows = false) {
    isOffered ||= this.#deletion > 0 && !past;
    this.#button.hidden = !isOffered || (hasRows && !past);
    const undo = this.#deletion ? "Undo the deletion" : "Undo the last change";
    this.#button.textContent = past ? "Undo all later changes" : undo;
    if (past !== this.#past || !isOffered) this.#clear();
    this.#past = past;
  }

  // Offers to undo the deletion of the directory at a revision.
  deleted(rev) {
    this.#deletion = rev;
    this.#clear();
    this.offer(true, this.#past);
    this.#button.focus();
  }

  #goal() {
    return this.#past ? { path: this.#path, to: this.#past } : { path: this.#path, change: this.#deletion };
  }

  // Offers to take back the command with a revision, with all its files.
  takeBack(change) {
    return this.#plan({ path: "/", change });
  }

  #clear() {
    this.#planning.abort();
    this.#answer.replaceChildren();
  }

  #end() {
    this.#clear();
    (this.#button.hidden ? this.#answer : this.#button).focus();
  }

  async #plan(goal) {
    if (this.#isBusy) return;
    this.#clear();
    this.#planning = new AbortController();
    const { signal } = this.#planning;
    this.#answer.replaceChildren(element("p", "quiet", "Preparing the undo…"));
    try {
      const plan = await planUndo(goal, signal);
      const first = await this.#describe(plan, 0, signal);
      plan.goalName = await nameGoal(plan, signal);
      plan.isRollback = goal.to > 0;
      if (signal.aborted) return;
      if (plan.writes.length > 0) return void this.#ask(plan, first);
      this.#answer.replaceChildren(...["The files are as they were. There is nothing to write.", ...notesOf(plan), ...warningsOf(plan)].map(paragraph));
    } catch (err) {
      if (!signal.aborted) await this.#refuse(err, signal);
    }
    if (!signal.aborted) this.#answer.focus();
  }

  // Says why there is no plan. The files of a move can go back to where they came from.
  async #refuse(err, signal) {
    const move = refusedMove(err);
    if (!move) {
      this.#answer.replaceChildren(element("p", "", `${explainUndo(err)} Nothing was written.`));
      return;
    }
    const name = await nameGoal({ change: move }, signal);
    if (signal.aborted) return;
    const why = `The change of ${name} moved files here. An undo of this path alone would delete their only copy.`;
    const buttons = element("p", "buttons");
    buttons.append(button("Move the files back", () => this.takeBack(move), "primary"));
    buttons.append(button("Cancel", () => this.#end()));
    this.#answer.replaceChildren(element("p", "", why), buttons);
  }

  // Returns the elements that show the next writes of a plan, beginning with an index.
  async #describe(plan, from, signal) {
    const { writes } = plan;
    const parts = writes.slice(from, from + MOST).map(async (write) => {
      const { path, rev, movedFrom } = write;
      const isOnlyThisFile = writes.length === 1 && path === this.#path && !movedFrom;
      const heading = isOnlyThisFile ? "" : element("h3", "path", movedFrom ? `${movedFrom} → ${path}` : path);
      return movedFrom && !rev ? [heading] : [heading, compareStates(await statesOf(plan, write, signal))];
    });
    return (await Promise.all(parts)).flat();
  }

  // first has the elements for the first writes.
  async #ask(plan, first) {
    const { writes, change, goalName, path } = plan;
    const reason = this.#reason;
    const preview = element("div");
    const more = showMore(writes.length, MOST, async (from) => more.before(...(await this.#describe(plan, from))));
    preview.append(...notesOf(plan).map(paragraph), ...first, more);
    const question = change ? `Undo the change of ${goalName}?` : `Return ${path} to ${plan.to ? goalName : "its state before its first change"}?`;

    this.#answer.replaceChildren();
    this.#isBusy = true;
    if (await confirmAction({ question, details: [], preview, warnings: warningsOf(plan), action: nameAction(writes), reason })) {
      this.#say("Writing…");
      this.#say(reason.addRemark(await this.#write(plan, reason)));
    }
    this.#isBusy = false;
  }

  // Forgets what belongs to an undo that is written.
  #finish() {
    this.#deletion = 0;
    this.#reason = new Reason();
  }

  // Writes a plan, and shows how far several transactions have come. Returns the sentences about the outcome.
  async #write(plan, reason) {
    const { transactions, writes } = plan;
    let written = 0;
    let changed = [];
    try {
      const count = (n) => this.#say(`Writing… ${(written = n)} of ${files(writes.length)}`);
      if (transactions.length > 1) changed = await commitParts(transactions, reason, count);
      else await commit(transactions[0], reason);
    } catch (err) {
      if (transactions.length === 1) return explainWrite(err);
      return `${explainUndo(err)} ${written} of ${files(writes.length)} are known to be restored. ${toContinue(plan)}`;
    }
    this.#finish();
    return outcome(plan, changed);
  }
}

const paragraph = (text) => element("p", "", text);

const files = (n) => `${n} ${n === 1 ? "file" : "files"}`;

// Names the change that a plan undoes, or else the state that it restores.
async function nameGoal({ to = 0, change }, signal) {
  if (change) return nameRevision(await changeAt(change, signal));
  return nameRevision({ rev: to, time: to && (await timeOf(to).catch(() => "")) });
}

const toContinue = ({ to, change, goalName }) => (change ? `To continue, undo the change of ${goalName} again.` : `To continue, go to revision ${to}, and undo all later changes.`);

// The details that precede the differences.
function notesOf(plan) {
  const { transactions, changed } = plan;
  return [changed?.count > 1 && changedSince(changed), transactions.length > 1 && `Closing the page interrupts the undo. ${toContinue(plan)}`].filter(Boolean);
}

// What the user has to know before the answer.
function warningsOf(plan) {
  const { transactions, sessions, blocked, readOnly, changed, remarks = [] } = plan;
  return [
    changed && changedSince({ ...changed, paths: changed.paths.slice(0, 1) }),
    willExpire(plan),
    transactions.length > 1 && `This is not one transaction, but ${transactions.length}: clients see the states in between, and files that change meanwhile stay as they are.`,
    ...remarks.map((remark) => `Note: ${remark}`),
    sessions.count > 0 && `Files of sessions are left alone: ${some(sessions)}.`,
    blocked.count > 0 && `Left out, because a file of a session is in the way: ${some(blocked)}.`,
    readOnly.count > 0 && `Left out, because you may only read them: ${some(readOnly)}.`,
    plan.mayHide && MAY_HIDE,
  ].filter(Boolean);
}

// The message after the writes. meanwhile has the paths of files that have changed during them.
async function outcome(plan, meanwhile) {
  const others = plan.isRollback ? await nameOtherDifferences(plan, new Set(meanwhile)) : "";
  return [visibleOutcome(plan, meanwhile, others !== ""), others, plan.mayHide && MAY_HIDE].filter(Boolean).join(" ");
}

// A plan guards only the files that it writes, so other files can change after the preview. Returns a sentence about those
// which differ now and are not among the known ones, or "" if there are none.
async function nameOtherDifferences(plan, known) {
  try {
    const paths = (await findDiffering(plan)).filter((path) => !known.has(path));
    const more = paths.length > MOST_NAMED ? ` and ${paths.length - MOST_NAMED} more` : "";
    return paths.length > 0 ? `Changed after the preview, and not restored: ${paths.slice(0, MOST_NAMED).join(", ")}${more}.` : "";
  } catch (err) {
    return `It is not known whether other files have changed after the preview. ${explainUndo(err)}`;
  }
}

// Says what has become of the files that the user may read. With mayDiffer, other files may not be as they were.
function visibleOutcome({ path, to, change, goalName, blocked, readOnly, changed = { count: 0, paths: [] } }, meanwhile, mayDiffer) {
  const when = to ? `at ${goalName}` : "before its first change";
  const left = { first: meanwhile[0] ?? changed.paths[0] ?? blocked.first ?? readOnly.first, count: meanwhile.length + changed.count + blocked.count + readOnly.count };
  const where = path === "/" ? "" : ` in ${path}`; // the command may have written elsewhere, too
  const except = left.count > 0 ? `, except for ${some(left)}` : "";
  if (change) return `The change of ${goalName} is undone${where}${except}.`;
  if (left.count > 0) return `Not everything is as it was ${when}: ${some(left)} could not be restored.`;
  return mayDiffer ? `The files of the preview are again as they were ${when}.` : `This is again as it was ${when}.`;
}

// What the transaction does, as in "Write 2 files, and delete 1".
function nameAction(writes) {
  const deleted = writes.filter(({ op }) => op === "del").length;
  const moved = writes.filter(({ movedFrom }) => movedFrom).length;
  const counts = [["Move", moved, " back"], ["Write", writes.length - moved - deleted, ""], ["Delete", deleted, ""]].filter(([, n]) => n > 0);
  const parts = counts.map(([verb, n, end], i) => (i === 0 ? `${verb} ${files(n)}${end}` : `${verb.toLowerCase()} ${n}`));
  return parts.length > 1 ? `${parts.slice(0, -1).join(", ")}, and ${parts.at(-1)}` : parts[0];
}
