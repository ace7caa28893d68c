// The difference between two texts, line by line: pure functions.

const MOST = 500; // changed lines; above this, finding the shortest difference takes long, and people do not read it

// The shortest way from one text to the other, as [kind, line] pairs: "-" is only in before, "+" only in after, and "
// " in both. A line includes its line feed, so a last line without one differs from the same line with one. If lines
// were replaced, the old ones come first.
export function diff(before, after) {
  const a = lines(before);
  const b = lines(after);
  let head = 0;
  while (head < a.length && head < b.length && a[head] === b[head]) head++;
  let tail = 0;
  while (tail < Math.min(a.length, b.length) - head && a.at(-1 - tail) === b.at(-1 - tail)) tail++;
  const middle = shortest(a.slice(head, a.length - tail), b.slice(head, b.length - tail));
  return [...all(" ", a.slice(0, head)), ...oldFirst(middle), ...all(" ", a.slice(a.length - tail))];
}

export function lines(text) {
  return text.match(/[^\n]*\n|[^\n]+$/g) ?? [];
}

const all = (kind, some) => some.map((line) => [kind, line]);

/**
 * Returns the lines that every shortest difference keeps in the same place, as a map from their index in a to that in b.
 * It is empty if the texts differ too much.
 * @param {string[]} a
 * @param {string[]} b
 * @returns {Map<number, number>}
 */
export function alwaysKept(a, b) {
  // No difference keeps a line that the other text lacks, so such lines need not count towards MOST.
  const [inA, inB] = [indexesShared(a, b), indexesShared(b, a)];
  const [fewA, fewB] = [inA.map((x) => a[x]), inB.map((y) => b[y])];
  // All shortest differences lie between the one that removes last and the one that adds last.
  const back = keptByRemovingLast(fewB, fewA);
  const agreed = [...keptByRemovingLast(fewA, fewB)].filter(([x, y]) => back.get(y) === x);
  return new Map(agreed.map(([x, y]) => [inA[x], inB[y]]));
}

function indexesShared(some, others) {
  const known = new Set(others);
  return [...some.keys()].filter((i) => known.has(some[i]));
}

// The kept lines of the shortest difference that removes lines as late as possible, and adds them as early.
function keptByRemovingLast(a, b) {
  const kept = new Map();
  const reached = search(a, b);
  if (!reached) return kept;
  for (let x = a.length, y = b.length, d = reached.length - 1; x > 0 && y > 0; ) {
    const canRemove = reached[d - 1]?.[(x - y + d) / 2 - 1] >= x - 1;
    if (!canRemove && a[x - 1] === b[y - 1]) {
      kept.set(--x, --y);
      continue;
    }
    if (canRemove) x--;
    else y--;
    d--;
  }
  return kept;
}

function shortest(a, b) {
  const reached = search(a, b);
  return reached ? wayBack(reached, a, b) : [...all("-", a), ...all("+", b)];
}

// Myers, "An O(ND) difference algorithm". reached[d][i] is the largest x for which d changes lead past x lines of a
// and y lines of b, where x - y = 2i - d. Returns reached, or null if more than MOST changes are needed.
function search(a, b) {
  const reached = [];
  for (let d = 0; d <= MOST; d++) {
    reached.push(new Int32Array(d + 1));
    for (let i = 0; i <= d; i++) {
      const ahead = 2 * i - d;
      let x = d === 0 ? 0 : start(reached, d, i);
      while (x < a.length && x - ahead < b.length && a[x] === b[x - ahead]) x++;
      reached[d][i] = x;
      if (x >= a.length && x - ahead >= b.length) return reached;
    }
  }
  return null;
}

// Whether change number d on the way to i adds a line of b. Otherwise it removes a line of a.
function adds(reached, d, i) {
  const before = reached[d - 1];
  return i === 0 || (i < d && before[i - 1] < before[i]);
}

// How many lines of a are passed right after that change.
function start(reached, d, i) {
  return adds(reached, d, i) ? reached[d - 1][i] : reached[d - 1][i - 1] + 1;
}

function wayBack(reached, a, b) {
  const steps = [];
  let i = (a.length - b.length + reached.length - 1) / 2;
  let x = a.length;
  for (let d = reached.length - 1; d > 0; d--) {
    for (const to = start(reached, d, i); x > to; ) steps.push([" ", a[--x]]);
    if (adds(reached, d, i)) {
      steps.push(["+", b[x - (2 * i - d) - 1]]);
    } else {
      steps.push(["-", a[--x]]);
      i--;
    }
  }
  while (x > 0) steps.push([" ", a[--x]]);
  return steps.reverse();
}

function oldFirst(steps) {
  const sorted = [];
  let added = [];
  for (const step of steps) {
    if (step[0] === "+") {
      added.push(step);
      continue;
    }
    if (step[0] === " ") sorted.push(...added.splice(0));
    sorted.push(step);
  }
  return [...sorted, ...added];
}
