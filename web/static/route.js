// The current place on the page, kept in the part of the address after the "#". So every place has its own address,
// and the browser's back and forward buttons work.
//
//   #/config/db?rev=41&filter=/config/**   the tree, with a file selected, as of a revision, filtered
//   #changes?filter=/config/**             the log of changes
//   #services?filter=web                   services, locks and sessions
//   #clients                               the busiest clients
//   #cluster                               the members

// Reads an address: { view, path, rev, filter }. Missing or invalid parts get their defaults: the tree, "/", 0 for
// now, and "".
export function parse(hash) {
  const [place, query = ""] = hash.replace(/^#/, "").split("?", 2);
  const wants = new URLSearchParams(query);
  const rev = Number(wants.get("rev"));
  return {
    view: ["changes", "services", "clients", "cluster"].includes(place) ? place : "tree",
    path: place.startsWith("/") ? decode(place) : "/",
    rev: Number.isSafeInteger(rev) && rev > 0 ? rev : 0,
    filter: wants.get("filter") ?? "",
  };
}

// A mistyped path leads to the tree, not to an error.
function decode(place) {
  try {
    return decodeURIComponent(place);
  } catch {
    return "/";
  }
}

// Writes an address that parse reads.
export function format({ view = "tree", path = "/", rev = 0, filter = "" }) {
  const wants = new URLSearchParams();
  if (rev > 0) wants.set("rev", String(rev));
  if (filter) wants.set("filter", filter);
  const query = String(wants).replaceAll("%2F", "/");
  return "#" + (view === "tree" ? encodeURI(path) : view) + (query && "?" + query);
}

// Route holds the current place, and reports every change of it.
export class Route {
  #now = parse(location.hash);
  #listeners = [];

  constructor() {
    window.addEventListener("hashchange", () => this.#tell());
  }

  // Calls act at once with the current place, and later with every new one.
  follow(act) {
    this.#listeners.push(act);
    act(this.#now);
  }

  // Goes to a place. Parts that change omits stay the same. With replace, the browser's back button skips the old
  // place.
  go(change, replace = false) {
    const hash = format({ ...this.#now, ...change });
    if (hash === (location.hash || "#/")) return;
    if (replace) history.replaceState(null, "", hash);
    else history.pushState(null, "", hash);
    this.#tell();
  }

  #tell() {
    this.#now = parse(location.hash);
    for (const act of this.#listeners) act(this.#now);
  }
}
