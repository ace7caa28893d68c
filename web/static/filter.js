// The filter for paths: pure functions.

const WILDCARD = /[*?]/;

// The glob that a filter stands for, as doc/reference.md defines globs:
//
//   /config/*/a  itself
//   /conf        /conf**, so that files appear while the user types
//   *.json       /***.json: a filter without a leading "/" may begin anywhere in a path
//   db           /**db**, any part of a path
export function globOf(filter) {
  const start = filter.startsWith("/") ? "" : "/**";
  return start + filter + (WILDCARD.test(filter) ? "" : "**");
}

// The test of paths that a filter stands for, or null if every path passes.
export function testOf(filter) {
  if (filter === "" || filter === "/") return null;
  const glob = globOf(filter);
  if (WILDCARD.test(filter)) return (path) => matches(glob, path);
  return filter.startsWith("/") ? (path) => path.startsWith(filter) : (path) => path.includes(filter);
}

const MOST_WORDS = 16; // a node refuses a filter with more

// The words of a filter that the node searches for. The first ones are enough to find a long text that the user has pasted.
export const wordsOf = (filter) => filter.trim().split(/\s+/, MOST_WORDS).join(" ");

const ETCD_DIR = "/etcd/";
const ESCAPED_BYTE = /\.[%+]?|[,ø][0-9A-F]{2}|.þ[0-9A-F]/g;

/**
 * The key of etcd's clients that a file in ETCD_DIR stands for. internal/text/etcdkey defines the names.
 * @param {string} path
 */
export function etcdKeyOf(path) {
  const escaped = path.slice(ETCD_DIR.length).replace(ESCAPED_BYTE, (part) => {
    if (part[0] === ".") return part === ".%" ? "." : "/";
    if (part[1] !== "þ") return `%${part.slice(1)}`;
    const below = part.charCodeAt(0);
    return String.fromCharCode(below + ((Number.parseInt(part.slice(2), 16) - below) & 15));
  });
  try {
    return decodeURIComponent(escaped);
  } catch {
    return escaped; // the key is not UTF-8
  }
}

// The test of testOf in any letter case. A file of etcd's clients also passes by its key.
export function caselessTestOf(filter) {
  const typed = filter.normalize("NFC");
  const [exact, upper] = [testOf(typed), testOf(typed.toUpperCase())];
  const passes = (text) => upper(text.toUpperCase()) || (typed.includes("?") && exact(text)); // "ß" is two characters in upper case
  return exact && ((path) => passes(path) || (path.startsWith(ETCD_DIR) && passes(etcdKeyOf(path))));
}

// The text that a filter looks for in values, or "" if it is a glob from the root. Other wildcards can be part of a value, as
// in "*.example.com".
export function valueTextOf(filter) {
  const isRootedGlob = filter.startsWith("/") && WILDCARD.test(filter);
  return isRootedGlob || filter === "/" ? "" : filter;
}

// Whether a glob matches a whole path. Each wildcard first takes as little as it can. If the rest does not match, the
// last wildcard takes more; if that is a "*" in front of a "/", the last "**" takes more instead. Earlier wildcards
// cannot help, so the time is bounded for every glob.
export function matches(glob, path) {
  let g = 0;
  let p = 0;
  let star = null; // the last "*", unless a "**" came after it: where the rest begins, in glob and path
  let stars = null; // the same for the last "**"
  while (g < glob.length || p < path.length) {
    if (glob[g] === "*") {
      const from = g;
      while (glob[g] === "*") g++;
      star = { g, p };
      if (g - from > 1) [star, stars] = [null, star];
    } else if (p < path.length && (glob[g] === path[p] || (glob[g] === "?" && path[p] !== "/"))) {
      p += glob[g] === "?" && path.codePointAt(p) > 0xffff ? 2 : 1; // such a character has two code units
      g++;
    } else {
      if (star && path[star.p] === "/") star = null;
      const last = star ?? stars;
      if (!last || last.p >= path.length) return false;
      last.p++;
      ({ g, p } = last);
    }
  }
  return true;
}
