// The table of a cluster's nodes and slots.

import { Table } from "./table.js";

// Each column's name, and its class.
const COLUMNS = {
  Slot: "slot",
  Role: "role",
  State: "look",
  Address: "address",
  Node: "node",
  Host: "host",
  Version: "version",
  Applied: "applied",
  Lag: "lag",
  Writes: "writes",
};

// The rows of the table, from the answer of /v1/cluster: first the slots, each with its node, then the nodes without
// a slot. look is how the row stands out: well, weak, bad or free.
export function rowsOf({ node, slots, nodes }) {
  const byId = new Map(nodes.map((one) => [one.id, one]));
  const members = slots.map((slot) => (slot.id && !slot.unknown ? nodeRow(byId.get(slot.id), node, slot.slot) : slotRow(slot)));
  const others = nodes.filter((one) => !one.member).sort((a, b) => a.role.localeCompare(b.role));
  return [...members, ...others.map((one) => nodeRow(one, node, ""))];
}

function slotRow({ slot, id }) {
  if (id) return { look: "bad", cells: { Slot: slot, Role: "nobody", Node: id, State: "no node has this id" } };
  return { look: "free", cells: { Slot: slot, Role: "free", State: "for the next node" } };
}

function nodeRow(one, self, slot) {
  const inConflict = self.recovery?.conflicts?.some(({ addr }) => addr === one.addr);
  const [look, state] = inConflict ? ["bad", "has another cluster's data"] : stateOf(one, self);
  return {
    look,
    self: one.id === self.id,
    cells: {
      Slot: slot,
      Role: one.role,
      Node: one.id,
      Address: one.addr,
      Host: one.hostname,
      Version: one.version,
      State: state,
      Applied: String(one.applied),
      Lag: String(one.lag ?? ""),
      Writes: one.alive ? (one.writable ? "yes" : "no") : "",
    },
  };
}

function stateOf({ id, addr, role, alive, suspect, slow, answer_us: answer, cut, heard_ms: heard }, self) {
  if (!alive && Object.values(self.hears ?? {}).some((ids) => ids.includes(id))) return ["weak", "cut off from this node"];
  if (!alive) return ["bad", heard < 0 ? "unreachable" : `unreachable for ${age(heard)}`];
  if (role === "shunned") return ["weak", "alive, without its slot"];
  if (self.restarting?.includes(addr)) return ["weak", "keeps restarting"];
  if (self.uncallable?.includes(id)) return ["weak", "accepts no connection"];
  if (suspect) return ["weak", "suspect"];
  if (slow) return ["weak", answer ? `slow: answers in ${milliseconds(answer)}` : "slow"];
  return cut ? ["weak", `cut off from ${cut} other${cut === 1 ? "" : "s"}`] : ["well", "well"];
}

function milliseconds(us) {
  return `${us < 10_000 ? (us / 1000).toFixed(1) : Math.round(us / 1000)} ms`;
}

function age(ms) {
  const s = Math.round(ms / 1000);
  return s < 120 ? `${s} s` : `${Math.round(s / 60)} min`;
}

// newNodes returns the table.
export const newNodes = () => new Table("Members, free slots and followers", COLUMNS);
