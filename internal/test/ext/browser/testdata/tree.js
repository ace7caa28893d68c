// Compares the tree with a plain map of files, through many random changes, folds and filters. The result is the
// first difference, or "".
(async () => {
  const { Tree } = await import("/static/tree.js");
  const { testOf } = await import("/static/filter.js");
  let seed = 7;
  const random = (n) => (seed = (seed * 48271) % 2147483647) % n;
  const names = "abcdefgh".split("").flatMap((c) => [c, c + "-", c + "0"]);
  const somePath = () => Array.from({ length: 1 + random(3) }, () => "/" + names[random(names.length)]).join("");
  const manyPath = () => "/b/many/" + random(2000); // more than one chunk of entries holds

  const plain = new Map(); // path to file
  const folded = new Set(); // paths that the tree should have folded
  const foldedHits = new Set();
  let filter = "";

  // The rows that there should be, as paths; directories end with "/".
  function wanted() {
    const passes = testOf(filter) ?? (() => true);
    const closed = filter ? foldedHits : folded;
    const rows = new Set();
    const order = (path) => path.replaceAll("/", "\0");
    for (const path of [...plain.keys()].filter(passes).sort((a, b) => (order(a) < order(b) ? -1 : 1))) {
      const parts = path.split("/");
      const dirs = parts.slice(2).map((_, i) => parts.slice(0, i + 2).join("/"));
      const shut = dirs.findIndex((dir) => closed.has(dir));
      for (const dir of shut < 0 ? dirs : dirs.slice(0, shut + 1)) rows.add(dir + "/");
      if (shut < 0) rows.add(path);
    }
    return [...rows];
  }

  function check(tree) {
    const want = wanted();
    const rows = Array.from({ length: tree.rows.length }, (_, i) => tree.rows.at(i));
    const got = rows.map((node) => node.path + (node.entries ? "/" : ""));
    if (String(got) !== String(want)) return `rows ${got}\nwanted ${want}`;
    const lost = rows.findIndex((node, i) => tree.rows.of(node) !== i);
    if (lost >= 0) return `row ${lost} is said to be ${tree.rows.of(rows[lost])}`;
    if (tree.size !== plain.size) return `size ${tree.size}, wanted ${plain.size}`;
    const hits = [...plain.keys()].filter(testOf(filter) ?? (() => true)).length;
    if (tree.rows.hits !== hits) return `hits ${tree.rows.hits}, wanted ${hits}`;
    return "";
  }

  function change(tree, rev) {
    const deletions = new Map();
    const sets = new Map();
    for (let n = random(20); n >= 0; n--) {
      const path = random(3) ? [somePath, manyPath][random(2)]() : [...plain.keys()][random(plain.size || 1)] ?? "/a";
      const inTheWay = [...plain.keys()].filter((old) => old.startsWith(path + "/") || path.startsWith(old + "/"));
      for (const old of random(3) ? inTheWay : [...inTheWay, path]) {
        if (plain.delete(old)) deletions.set(old, { path: old, del: true });
        sets.delete(old);
      }
      if (random(4)) {
        plain.set(path, { path, rev, text: "", len: 0 });
        sets.set(path, plain.get(path));
        deletions.delete(path);
      }
    }
    return tree.apply([...deletions.values(), ...sets.values()]);
  }

  function toggle(tree, dir) {
    const closed = filter ? foldedHits : folded;
    const open = closed.delete(dir.path);
    if (!open) closed.add(dir.path);
    tree.rows.setOpen(dir, open);
  }

  const tree = new Tree();
  let graves = [];
  for (let step = 1; step < 1500; step++) {
    const { gone } = change(tree, step);
    graves.push(gone);
    if (random(3) === 0 && tree.rows.length > 0) {
      const node = tree.rows.at(random(tree.rows.length));
      if (node.entries) toggle(tree, node);
    }
    if (random(10) === 0) {
      filter = ["", "a", "/a", "/**/b", "/?-/**", "c*"][random(6)];
      tree.rows.filter(testOf(filter));
      foldedHits.clear();
    }
    if (random(3)) continue; // deleted nodes still have rows
    for (const nodes of graves) tree.bury(nodes);
    graves = [];
    const wrong = check(tree);
    if (wrong) return `step ${step}, filter "${filter}": ${wrong}`;
  }
  return "";
})()
