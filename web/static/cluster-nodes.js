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
  return {
    look: one.health === "down" ? "bad" : one.health,
    self: one.id === self.id,
    cells: {
      Slot: slot,
      Role: one.role,
      Node: one.id,
      Address: { text: one.addr, isBoxed: true },
      Host: { text: one.hostname, isBoxed: true },
      Version: one.version,
      State: one.state,
      Applied: String(one.applied),
      Lag: String(one.lag ?? ""),
      Writes: one.alive ? (one.writable ? "yes" : "no") : "",
    },
  };
}

// newNodes returns the table.
export const newNodes = () => new Table("Members, free slots and followers", COLUMNS);
