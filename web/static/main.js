// The page: it receives a stream of changes, and passes them to the views in sight.

import { followHealth } from "./banner.js";
import { button } from "./button.js";
import { ClientsView } from "./clients.js";
import { ClusterView } from "./cluster.js";
import { Changes } from "./changes.js";
import { FilePanel } from "./file.js";
import { hideValuesBy } from "./hide-values.js";
import { login, renewStreamLogin } from "./login.js";
import { newFileButton } from "./newfile.js";
import { Route } from "./route.js";
import { ServicesView } from "./services.js";
import { Stream } from "./stream.js";
import { TimeBar } from "./time.js";
import { TreeView } from "./treeview.js";
import { plural } from "./value.js";
import { Views } from "./views.js";

const byId = (id) => document.getElementById(id);
const route = new Route();
const views = new Views();
const tree = new TreeView(byId("tree"), route);
const file = new FilePanel(byId("file"), route, tree.live, { close: closePanel, open: openPanel });
const services = new ServicesView(byId("services"), route, () => tree.live);
const timeBar = new TimeBar(byId("time"), route);
const wide = matchMedia("(min-width: 761px)"); // whether the file panel fits next to the tree

// If the panel covers the tree, it opens for a directory only by this button, because the user could not unfold it otherwise.
// The root has no row, so it always needs the button.
let wantedDirectory = "";
const directoryButton = button("", openPanel, "directory-actions");
byId("tree").append(directoryButton);
const hasPanel = ({ view, path }) => view === "tree" && (path === wantedDirectory || (path !== "/" && (tree.isFile(path) || wide.matches)));
let selected = "/";
let hasTree = false;

// Each view, its element, and the places where it is in sight.
views.add(directoryButton, { show() {}, hide() {}, changed() {} }, (place) => place.view === "tree" && !hasPanel(place));
views.add(byId("tree"), tree, ({ view }) => view === "tree");
views.add(byId("file"), file, hasPanel);
views.add(byId("time"), timeBar, ({ view }) => view === "tree");
byId("time").append(newFileButton((path) => file.make(path)));
views.add(byId("clients"), new ClientsView(byId("clients")), ({ view }) => view === "clients");
views.add(byId("members"), new ClusterView(byId("members")), ({ view }) => view === "cluster");
views.add(byId("services"), services, ({ view }) => view === "services");
views.add(byId("changes"), new Changes(byId("changes"), route), ({ view }) => view === "changes");
wide.addEventListener("change", () => views.again());

function openPanel() {
  wantedDirectory = selected;
  views.again();
  file.focus();
}

function closePanel(hadFocus) {
  wantedDirectory = "";
  route.go({ path: "/" });
  views.again();
  if (hadFocus) tree.focus();
}

function showState(state) {
  const el = byId("state");
  const isNews = ![state, "connecting"].includes(el.dataset.state) && state !== "paused";
  el.dataset.state = state;
  el.textContent = state;
  document.body.classList.toggle("stale", state !== "connected");
  if (isNews) views.refresh();
}

function showNode({ name, id, addr, user = "", restricted = false, reader = false, rev, since }) {
  tree.begin(rev, since);
  const isOther = login.user !== user || login.isReader !== reader;
  Object.assign(login, { user, isRestricted: restricted, isReader: reader });
  document.body.classList.toggle("reader", reader);
  if (isOther) views.refresh();
  byId("cluster").textContent = name;
  const node = addr ? `${addr} (${id})` : id;
  byId("node").textContent = user ? `${addr || id} as ${user}` : node;
  document.title = name ? `${name} · Doozer` : "Doozer";
}

function showRevision(rev) {
  timeBar.setNewest(rev);
  byId("count").textContent = plural(tree.live.userFiles, "file");
  byId("rev").textContent = `rev ${rev}`;
  byId("empty").hidden = tree.live.userFiles > 0 || login.isRestricted;
  byId("forbidden").hidden = tree.live.userFiles > 0 || !login.isRestricted;
}

route.follow((place) => {
  for (const tab of document.querySelectorAll(".tabs a")) {
    if (tab.dataset.view === place.view) tab.setAttribute("aria-current", "page");
    else tab.removeAttribute("aria-current");
  }
  selected = place.path;
  if (wantedDirectory !== selected || place.view !== "tree") wantedDirectory = "";
  directoryButton.textContent = selected === "/" ? "Actions for the whole tree" : "Actions for this directory";
  views.show(place);
});

followHealth(byId("banner"));
hideValuesBy(byId("hide-values"));

new Stream("events", {
  state: showState,
  hello: showNode,
  mayRetry: renewStreamLogin,
  whole(files, rev) {
    const changed = tree.replace(files);
    showRevision(rev);
    views.again();
    views.changed(changed, rev);
    if (hasTree) views.refresh();
    hasTree = true;
  },
  changes(files, rev) {
    tree.apply(files);
    showRevision(rev);
    views.changed(files, rev);
  },
}).open();
