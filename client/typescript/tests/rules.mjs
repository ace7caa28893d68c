// Checks the pure parts of failover against testdata/resend.json and failover.json, whose paths are the arguments.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { errorOf, OutcomeUnknown, Unavailable } from "../src/errors.ts";
import { Failover, failureOf, Hedging, Lateness, pauseAfterRedials, Redials } from "../src/failover.ts";
import { Stamps, Write } from "../src/write.ts";

const stamped = { "Doozer-Stamp": "first" };
const answer = (status, reason, headers) => failureOf(errorOf(status, "OTHER", "", reason), new Headers({ ...stamped, ...headers }));
const failures = {
  recorded: answer(412, "", { "Doozer-Recorded": "1" }),
  refused: answer(507, "OVER_QUOTA"),
  "no session": answer(404, ""),
  "no journals": answer(501, "NO_JOURNALS"),
  stale: answer(409, "STALE_STAMP"),
  unknown: answer(504, "OUTCOME_UNKNOWN"),
  lost: { kind: "unknown", error: new Unavailable("") },
};

/** Returns the result of a write. */
function settle(ends, repeatable) {
  const [stamps, attempts] = [new Stamps(), []];
  stamps.note(new Headers(stamped), true);
  const write = new Write(stamps, repeatable);
  const failover = new Failover({ method: "PUT", repeatable }, 3, 10_000, write);
  for (const [i, { end, open }] of ends.entries()) {
    const ifLast = (result) => (i === ends.length - 1 ? result : "too early");
    while (attempts.length <= open) {
      attempts.push({ node: attempts.length });
      assert.ok(write.admit(attempts.at(-1), "id"));
    }
    if (end === "written") return end;
    try {
      if (failover.note(attempts.pop(), failures[end], open > 0, 0) === "begin again") return ifLast("new id");
    } catch (why) {
      return ifLast(why instanceof OutcomeUnknown ? "unknown" : Object.keys(failures).find((name) => failures[name].error === why));
    }
  }
  return write.mayResend ? "resend" : "wait";
}

// A call does not leave a node that completes both handshakes and writes. A node without quorum completes only the former.
for (const [dialed, worked, silence, maySearch] of [[9900, 9900, 1000, false], [9900, 9000, 1000, true], [9000, 9900, 1000, true], [9900, 9900, 3000, true]]) {
  const lateness = new Lateness();
  lateness.noteLatency("write", 2, 0);
  [lateness.dialedAt[0], lateness.workedAt[0]] = [dialed, worked];
  assert.deepEqual([0, 1].map((node) => lateness.waitForSearch(silence, 10_000, node) <= 0), [maySearch, true]);
}

/** Returns the steps of a scenario. */
function play(given) {
  const [lateness, redials, order, steps] = [new Lateness(), new Redials(), [...Array(given.nodes).keys()], []];
  if (given.latency_ms) lateness.noteLatency("write", given.latency_ms, 0);
  for (const name of given.names) redials.noteNode(name);
  const shape = { kind: "write", size: given.bytes, timeout: 10_000, pollTime: given.poll_ms, jitter: 1 };
  const calls = Array.from({ length: given.calls }, () => [new Hedging(lateness, redials, shape, 0, 0), [[0, 0]], [...given.useless]]);
  for (let now = 0; now < given.until_ms; now += 125) {
    if (now >= given.moved_ms) {
      order.sort((a, b) => b - a);
      redials.noteHelp(now);
    }
    for (const [hedging, sent, useless] of calls) {
      const open = sent.map(([node, at]) => ({ node, silence: now - at, isAnswered: given.answered }));
      const view = { now, open, order, spread: given.spread_ms, useless };
      const step = hedging.plan(view);
      if (typeof step === "number" || !hedging.take(step, view)) continue;
      steps.push(`${now} ${step.action} ${step.node}`);
      if (step.action === "probe" && now < given.works_ms) lateness.workedAt[step.node] = now;
      if (step.action !== "probe" && !given.refuse) sent.push([step.node, now]);
      if (given.too_late) useless.push(step.node);
    }
  }
  return steps.join(", ");
}

const [resend, late] = process.argv.slice(2).map((path) => JSON.parse(readFileSync(path, "utf8")));
for (const { name, ends, result } of resend.cases) assert.equal(settle(ends, false), result, name);
for (const { name, ends, result } of resend.repeatable_cases) assert.equal(settle(ends, true), result, name);
for (const given of late.scenarios) assert.equal(play({ ...late.defaults, ...given }), given.steps, given.name);
for (const { name, nodes, spread_ms, helps, renewal, urgent, redials: wanted } of late.redials) {
  const redials = new Redials();
  for (const node of nodes) redials.noteNode(node);
  let count = 0;
  for (let now = 0; now < 20_000; now += 125) {
    if (!redials.take(now, spread_ms, renewal, urgent)) continue;
    count++;
    if (helps) redials.noteHelp(now);
  }
  assert.equal(count, wanted, name);
}
for (const { name, latency_ms, delays_ms, punctual, margin_ms } of late.beats) {
  const lateness = new Lateness();
  if (latency_ms) lateness.noteLatency("read", latency_ms, 0);
  for (const delay of [...delays_ms, ...Array(punctual).fill(0)]) lateness.noteBeat(delay);
  assert.equal(lateness.beatMargin, margin_ms, name);
}
for (const { name, answers_ms, idle_ms = 0, redial_ms } of late.slow_answers) {
  const lateness = new Lateness();
  for (const took of answers_ms) lateness.noteLatency("write", took, 0);
  assert.equal(lateness.redialLimitFor("write", idle_ms), redial_ms, name);
}
for (const { name, answers_ms, late_ms } of late.urgent_limits) {
  const lateness = new Lateness();
  for (const took of answers_ms) lateness.noteLatency("write", took, 0);
  assert.equal(lateness.urgentLimit, late_ms, name);
}
for (const { late_ms, pauses_ms } of late.pauses) assert.deepEqual(pauses_ms.map((_, i) => pauseAfterRedials(i + 1, late_ms)), pauses_ms);
console.log("all is well");
