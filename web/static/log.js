// The log of changes, as the page reads it.

import { getJSON } from "./api.js";
import { globOf, testOf, wordsOf } from "./filter.js";

const MAX_GLOB = 4096; // bytes; a node refuses a longer glob

// The pulses that each node writes every second.
const PULSES = "/ctl/node/*/applied";

// Whether clients decide what a file says, as the parameter "clients" of /v1/changes means it. The other files are
// renewals, reports and links. The page applies this rule to the files of its stream, to decide what flashes and when to ask
// again. The node selects what a list shows.
export const isClientsFile = (path) => !/^\/ctl(\/|$)/.test(path) || /^\/ctl\/((user|quota|cal|drained)\/|(lease|recovery\/durable)$)/.test(path);

// The changes that a filter stands for: { glob, clients, has }. They are those of clients, unless the filter asks for the
// cluster's own files. has is the same as a test of paths.
export function selectionOf(filter) {
  const passes = testOf(filter);
  const clients = !/^\/?ctl(\/|\*|$)/.test(filter);
  return {
    glob: passes ? globOf(filter) : "/**",
    clients,
    has: (path) => (!clients || isClientsFile(path)) && (!passes || passes(path)),
  };
}

// The same for the view "Changes", where a filter is a text for the node to search, unless it is a glob or names the cluster's
// own files. Any change can match a text, by its kind, its author or its reason. A glob has no blank, and a question mark alone
// makes one only of a path.
export function searchOf(filter) {
  const selection = selectionOf(filter);
  const isOfPaths = !/\s/.test(filter) && (!selection.clients || /^\/?$|\*|^\/.*\?/.test(filter));
  return isOfPaths ? selection : { ...selectionOf(""), text: wordsOf(filter.normalize("NFC")) };
}

const NEAR = 20; // changes among which there usually is one with a time, as each node writes a pulse every second

// When the tree got to a revision, or undefined if the node does not know. For a revision before the history, the latest pulse
// in the files from the journal says it.
export async function timeOf(rev) {
  const { changes, floor } = await getJSON("changes", { glob: "/**", before: rev + 1, limit: NEAR, skip: "0", local: 1 });
  if (rev >= floor) return changes.find(({ time }) => time)?.time;
  const { files } = await getJSON("walk", { glob: PULSES, at: rev });
  return files.map(({ time }) => time).sort().at(-1);
}

// A change with a revision. If neither the history nor the journal has one, or the node does not answer, the result has only the
// revision.
export async function changeAt(rev, signal) {
  const query = { glob: "/**", clients: 1, before: rev + 1, limit: 1, skip: "0", local: 1 };
  const ask = (journal) => getJSON("changes", { ...query, journal }, signal).catch(() => null);
  let page = await ask(0);
  if (page?.older === "journal" && rev < page.floor) page = await ask(1);
  return page?.changes.find((change) => change.rev === rev) ?? { rev };
}

// Requests the newest changes below revision before (0: of all) to files that match a glob, with clients only to those of
// clients, from this node's own store. The answer is { changes, next, floor }: changes below next, if it is set, were
// not examined, and the log is kept from floor on. The node examines a limited number of changes for each request, so
// the request is repeated until it finds one or the log ends. With journal it goes on in the node's journal, whose gaps are
// in the field missing. text is that of searchOf. The requests also end at the revision known, up to which the caller has the log.
export async function changesOf(glob, { before = 0, limit = 1, clients = false, journal = false, text = "", known = 0 } = {}, signal) {
  // A path means the file, even if a directory has replaced it.
  const below = `${glob}/**`;
  const except = /[*?]/.test(glob) || new Blob([below]).size > MAX_GLOB ? undefined : below;
  const missing = [];
  for (let rev; ; ) {
    const page = await getJSON("changes", { glob, except, text, clients: Number(clients), journal: Number(journal), before, limit, local: 1 }, signal);
    rev ??= page.rev;
    missing.push(...(page.missing ?? []));
    if (page.changes.length > 0 || !page.next || page.next <= known + 1) return { ...page, rev, missing };
    before = page.next;
  }
}

// Whether a path that has no file and no history of its own had files earlier. The log knows a deleted directory. For older
// deletions the node asks its journal.
export async function hadFiles(path, signal) {
  const { changes, floor } = await changesOf(`${path}/**`, {}, signal);
  if (changes.length > 0 || floor <= 1) return changes.length > 0;
  return getJSON("last-change", { path }, signal).then(() => true, () => false);
}
