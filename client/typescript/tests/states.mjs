// Compares the states of a mirror, and the catalog of a service, with plain maps after random transactions.
import assert from "node:assert/strict";
import { Catalog } from "../src/catalog.ts";
import { State } from "../src/state.ts";

let seed = 1;
/** Returns a number below `limit`. The sequence is the same in each run. */
function draw(limit) {
  seed = (seed * 48271) % 0x7fffffff;
  return seed % limit;
}

const fileOf = (path, rev, size = 0, instance = undefined) => ({ path, rev, value: new Uint8Array(size), text: "", instance });

// Each state keeps its files, in the order of a walk, whatever follows it.
{
  const paths = Array.from({ length: 20 }, (_, i) => [`/m/${10 + i}/a`, `/m/${10 + i}-a`]).flat();
  let files = new Map(paths.toReversed().map((path) => [path, fileOf(path, 0)]));
  const states = [[State.of(files.values(), 0, ""), files]];
  for (let rev = 1; rev < 500; rev++) {
    const changed = new Map(Array.from({ length: 1 + draw(3) }, () => paths[draw(paths.length)]).map((path) => [path, draw(4) ? fileOf(path, rev) : undefined]));
    files = new Map([...files, ...changed]);
    states.push([states.at(-1)[0].after(changed, rev), files]);
  }
  for (const [state, want] of states) {
    assert.deepEqual([...state.toMap().values()], paths.flatMap((path) => want.get(path) ?? []));
    for (const path of paths) assert.equal(state.get(path), want.get(path));
  }
}

// A change copies only a few files on average, and outdated values take bounded memory.
{
  let state = State.of(Array.from({ length: 1000 }, (_, i) => fileOf(`/m/${i}`, 0)), 0, "");
  let copies = 0;
  const change = (size) => {
    const { history, rev } = state;
    state = state.after(new Map([["/m/0", fileOf("/m/0", rev + 1, size)]]), rev + 1);
    if (state.history !== history) copies++;
  };
  for (let i = 0; i < 1000; i++) change(0);
  assert.ok(copies <= 4, `${copies} copies of all files`);
  for (let i = 0; i < 3; i++) change(1 << 20);
  assert.equal(state.history.versions.size, 0);
}

// The lists and the picks follow the files, however many changes lie between two reads.
{
  const [catalog, files] = [new Catalog("/s"), new Map()];
  for (let rev = 1; rev < 2000; rev++) {
    const path = `/s/${draw(8)}`;
    const file = draw(3) ? fileOf(path, rev, 0, { rank: draw(3), share: 1 + draw(3) }) : undefined;
    catalog.noteChange(path, files.get(path), file);
    files.set(path, file);
    if (draw(3)) continue;

    const all = [...files.keys()].sort().flatMap((key) => files.get(key) ?? []);
    const lowest = Math.min(...all.map(({ instance }) => instance.rank));
    const active = all.filter(({ instance }) => instance.rank === lowest);
    const skipped = String(draw(8));
    const tickets = active.flatMap((each) => (each.path === `/s/${skipped}` ? [] : Array(each.instance.share).fill(each.rev)));
    assert.deepEqual(tickets.map((_, at) => catalog.pick((at + 0.5) / tickets.length, [{ name: skipped }]).rev), tickets);
    if (tickets.length === 0) assert.equal(catalog.pick(0.5, [{ name: skipped }]), undefined);
    assert.deepEqual(catalog.instances.map((each) => [each.rev, each.standby]), all.map((each) => [each.rev, !active.includes(each)]));
    assert.deepEqual(catalog.active.map((each) => each.rev), active.map((each) => each.rev));
  }
}
console.log("all is well");
