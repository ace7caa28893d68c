// The undo of the file panel, and of a command in the view "Changes". It shows the difference first, and asks.

import { button } from "./button.js";
import { confirmAction } from "./confirm.js";
import { attempt } from "./files.js";
import { element } from "./line.js";
import { changeAt, timeOf } from "./log.js";
import { Reason } from "./reason.js";
import {
  changedSince, commit, commitParts, compareStates, explainUndo, planUndo, refusedMove, some, statesOf, willExpire,
} from "./undo.js";
import { nameRevision } from "./value.js";

const MOST = 50; // differences shown at once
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
      const first = await Promise.all(plan.writes.slice(0, MOST).map((write) => statesOf(plan, write, signal)));
      plan.goalName = await nameGoal(plan, signal);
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

  // first has the states of the files whose differences are shown.
  async #ask(plan, first) {
    const { writes, transactions, change, goalName, path } = plan;
    const reason = this.#reason;
    const isOnlyThisFile = writes.length === 1 && writes[0].path === this.#path;
    const preview = element("div");
    preview.append(...notesOf(plan).map(paragraph));
    preview.append(...first.flatMap((states) => [isOnlyThisFile ? "" : element("h3", "path", states.path), compareStates(states)]));
    if (writes.length > MOST) preview.append(element("p", "quiet", `And ${writes.length - MOST} more.`));
    const question = change ? `Undo the change of ${goalName}?` : `Return ${path} to ${plan.to ? goalName : "its state before its first change"}?`;

    this.#answer.replaceChildren();
    this.#isBusy = true;
    if (await confirmAction({ question, details: [], preview, warnings: warningsOf(plan), action: nameAction(writes), reason })) {
      this.#say("Writing…");
      const write = () => commit(transactions[0], reason).then(() => this.#finish());
      this.#say(reason.addRemark(await (transactions.length > 1 ? this.#writeParts(plan, reason) : attempt(outcome(plan, []), write))));
    }
    this.#isBusy = false;
  }

  // Forgets what belongs to an undo that is written.
  #finish() {
    this.#deletion = 0;
    this.#reason = new Reason();
  }

  // Writes several transactions, and shows how far they have come. Returns the sentences about the outcome.
  async #writeParts(plan, reason) {
    let written = 0;
    try {
      const count = (n) => this.#say(`Writing… ${(written = n)} of ${files(plan.writes.length)}`);
      const changed = await commitParts(plan.transactions, reason, count);
      this.#finish();
      return outcome(plan, changed);
    } catch (err) {
      return `${explainUndo(err)} ${written} of ${files(plan.writes.length)} are known to be restored. ${toContinue(plan)}`;
    }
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
function outcome(plan, meanwhile) {
  const sentence = visibleOutcome(plan, meanwhile);
  return plan.mayHide ? `${sentence} ${MAY_HIDE}` : sentence;
}

// Says what has become of the files that the user may read.
function visibleOutcome({ path, to, change, goalName, blocked, readOnly, changed = { count: 0, paths: [] } }, meanwhile) {
  const when = to ? `at ${goalName}` : "before its first change";
  const left = { first: meanwhile[0] ?? changed.paths[0] ?? blocked.first ?? readOnly.first, count: meanwhile.length + changed.count + blocked.count + readOnly.count };
  const where = path === "/" ? "" : ` in ${path}`; // the command may have written elsewhere, too
  const except = left.count > 0 ? `, except for ${some(left)}` : "";
  if (change) return `The change of ${goalName} is undone${where}${except}.`;
  return left.count > 0 ? `Not everything is as it was ${when}: ${some(left)} could not be restored.` : `This is again as it was ${when}.`;
}

// What the transaction does, as in "Write 2 files, and delete 1".
function nameAction(writes) {
  const deleted = writes.filter(({ op }) => op === "del").length;
  if (deleted === writes.length) return `Delete ${files(deleted)}`;
  return `Write ${files(writes.length - deleted)}${deleted ? `, and delete ${deleted}` : ""}`;
}
