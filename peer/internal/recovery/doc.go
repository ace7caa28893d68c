// Package recovery decides how a cluster continues after its nodes have lost their memory. It only
// decides, and reads the files below /ctl/recovery: its callers ask the nodes, and write the tree.
//
// If a majority of the members ends, nothing can be agreed on any more. Nodes with journals then
// continue the cluster. Two clusters must never serve clients, and no durable write may be lost.
//
// # Terms
//
//   - journal: a copy of the tree on disk. doozer-backup writes it, and follows only one node. That node
//     and the journal are said to be next to each other.
//   - journal group, or group: the journals of the members, a line in /ctl/recovery/journals. While it
//     changes there are two, S and S': a joint configuration, as in Raft. A quorum is then a majority of
//     each.
//   - durable: a majority of each group has reported that it has the entry on disk. The nodes next to
//     the journals send these reports to each other: at once to nodes whose clients wait, and to others
//     with the next message. About once a second they are also in the log.
//   - free: a process that has no tree. It offers the newest state of its journal, or the tree that it
//     had before.
//   - recovered cluster: a cluster with a new id that continues a state of an older one, above all
//     revisions that its founder knows. It is a new epoch.
//   - line: the clusters from which one descends, each with the last revision that was kept of it.
//   - survivor: a member that still has its tree, and hears no majority.
//   - founding record: /ctl/recovery/begun names the cluster, and the revision with which it began.
//     Without this record the cluster's tree counts as the state that it continues.
//
// # Assumptions
//
// One cluster serves, and it has every durable write, if all of these hold. Package model checks that
// exhaustively for small clusters, and takes consensus within a cluster as given.
//
//  1. A journal belongs to one process at a time, so nobody runs a copy of its directory.
//  2. Every journal that counts for a recovery has kept what it has synced. A majority of such journals
//     is not enough, since two majorities may share only a journal that has lost data. Any number of
//     journals may be lost, or be replaced by ones with new ids.
//  3. An operator forces a quorum, or restores a backup, only when the old cluster is over, and its
//     other journals never return. Writes from before that may be missing.
//  4. The nodes of a restore have the same seeds, and no bound journal (see "Restores") is emptied or
//     restored again before all seeds have the new cluster on disk.
//
// On one host, a lock on the journal ensures the first assumption. Two hosts with copies of a journal
// can break it: a restarted member and a copy count as a majority of three, while the other two members
// are cut off and continue (scriptCopy). If both copies answer in one of the two rounds, neither counts.
// Nothing detects a copy that does not answer.
//
// A disk that returns to an earlier snapshot breaks the second assumption, unless the newest offer has a
// later report of that journal: then it does not count. See State.hasGoneBack. An empty journal with an
// old id breaks it, too. A recovery that needs one says that writes may be missing.
//
// Without assumptions 2 to 4, two clusters can serve. But a journal still replaces its tree only by one
// with everything that it has known to be durable: see "Two clusters".
//
// # Rules
//
// Let K be a cluster with the founding record, and X the newest state of it that is offered. Of two
// clusters on one line, the one that began later is newer, whatever their revisions are. Clusters whose
// lines have parted are not compared: see "Two clusters". The simulation in this package breaks each
// rule, with a script of a schedule in which that does harm.
//
//  1. In two consecutive rounds the same free processes answer, next to a majority of each group in X.
//     Then one of them founds a recovered cluster from X: see Decide.
//  2. Its members are next to all journals of X. If no process has answered for a journal, its member
//     has a new id that no process has, and counts for the majority. If no majority of these is free,
//     they are next to S ∩ S', provided that both groups allow that by rule 3. Either way, each quorum
//     of them shares a journal with each majority of S, of S' and of S ∪ S'.
//  3. Members are next to the journals of one group S, and their majority is as large as that of S:
//     ⌊members/2⌋ >= ⌊S/2⌋. See Change.
//  4. S' follows S by way of [S, S']. It allows members once that is on disk at a majority of S. S ends
//     when no config (a membership that consensus uses, or will use) needs it. See NextStep.
//  5. A majority of S ∪ S' shares a journal with each majority of S, and of S' (TestGroupsMeet).
//  6. A recovered cluster gets its founding record when its first commit is durable. It serves clients,
//     and changes its members, when the record is durable.
//  7. A journal reports only what is on disk, and came from the node next to it.
//  8. A report that is not in the log counts if the receiver's tree has the entry, and the sender is
//     registered there. The groups are those in this tree. See DurableNow.
//  9. A survivor keeps its tree while a member that it does not hear may have the only copy of an
//     acknowledged write. See Choose.
//  10. A change of the mode, durable or fast, counts when it is on disk.
//
// # Which journals count
//
// The set of journals is configuration. A member keeps its slot while it is stopped or silent, so the
// members are next to all journals of the group. The group changes when a slot is deleted, a node takes
// a free slot, or a node with another journal replaces a member. So any majority of the journals that
// the operator has chosen continues the cluster, in whatever order the nodes ended.
//
// Safety needs only rules 3 to 5. They also allow members to free their slots, and to add smaller groups
// for that. Journals of earlier releases have such states, so the simulation makes them, too.
//
// By rule 2 a recovered cluster can have a member that had no slot: one that was being removed, or was
// about to replace another one. It gets a SurplusSlot, whose deletion is an ordinary change of the
// members. So a recovery neither adds a slot nor undoes the deletion of one.
//
// # K is over
//
// Between the two rounds there was a moment t at which all these processes were free. So the members
// next to a majority of each group in X had ended. By rules 3 and 5, each config of K that is next to
// such a group has lost its quorum. There is no other config: K uses a new group S' only after a
// majority of S has [S, S'] on disk. One of these journals is next to a free process, which offers that,
// and X is the newest offer. So K agrees on nothing after t.
//
// There is one exception. A free process can be a founding member of K that has not taken the tree yet,
// and restore the quorum of K after t. It takes only one tree, so the new cluster then never gets a
// quorum.
//
// With one round, a process could answer, join K, and let another member of K restart and answer, too
// (scriptOneRound). The founder would then begin a recovered cluster while K lives.
//
// # Nothing durable is missed
//
// A durable entry of K was reported by a majority of each group of some time. If X is older than that
// time, one of these is a group in X, as before. So a free process has a journal that was reported. The
// node that reported it had ended before: K agrees on no report after t, and registers no node. So the
// journal had the entry when the free process read it, and X is at least as new. A report that is not in
// the log may arrive after t. But its sender had ended before, too, and the journal had the entry before
// it was reported.
//
// That does not hold for an empty journal to which a person has given the id of a lost one. If a
// recovery needs it, that recovery counts as one that may have lost writes. So does the next one, if the
// first was interrupted: the journal then only has a copy of X. See State.MayLack.
//
// # One recovered cluster after the other
//
// Let D and E continue K, from the states X and Y. By the same argument, the later one of these states
// has a group S that the other one has, too. Let D begin first. When E begins, a majority of S is free.
// By rules 2 and 5 it shares a journal with each quorum of D, so D is over.
//
//   - If D served clients, its founding record was on disk at a majority of S. Then E's founder knows D,
//     and E continues D, not K.
//   - If D got the founding record and never served, a majority of S had its tree on disk. So E begins
//     above D, and its record is newer.
//   - A free process can be listed as a member of D and of E, and join D after E was founded. It takes
//     only one tree. So at most one of them ever agrees on anything after that, or makes it durable.
//
// So the clusters that serve clients form a chain. Each continues the one before, with all durable
// writes.
//
// A cluster D that never gets the founding record can be on a minority of the journals alone. Then E may
// use the same revisions, or lower ones. A journal with the tree of D replaces it by that of E, once E
// has registered its node. That node is not a founding member of E: it would have offered the tree of D,
// and E begins above the Highest of each founding member. So E has agreed on the registration, after D
// was founded. If D is the later one, it then agrees on nothing. If E is, its founder has seen nothing
// of D at a majority of S. In both cases D never gets the record, and its tree only stands for X. The
// tree of E has all that was durable in X. Package lineage tells journals, backups and nodes which
// cluster comes after which.
//
// # Before the first group
//
// The entry that writes the first group turns recovery on. After a power cut at this moment, no journal
// may have it. If every node that is registered in X has a journal, each of these counts as a group of
// its own: see GroupsBefore. So the cluster continues if all of these nodes are there, the spares as
// well, and otherwise an operator decides. This needs one more assumption, since no group protects the
// members yet: after X, the majority did not move to hosts that none of these journals names.
//
// # Survivors
//
// A survivor remembers its votes. So survivors that are a majority continue K with all writes, once they
// meet. One that gives up its tree is a free process: it offers the tree, and its votes are gone. Then
// the others may continue without a member that lives, but is cut off.
//
// In the durable mode a write is acknowledged when it is durable. So each recovered cluster has it, as
// shown above, whichever nodes give up.
//
// In the fast mode a write is acknowledged when a quorum of K has voted for it. If a recovered cluster
// lacks it, a majority of the members had no tree at some moment. The first survivor among them that
// gave up did so when a majority had ended. If there was none, all of them had ended themselves. So only
// the end of a majority, or a person, loses an acknowledged write. A member that gave up before, in the
// durable mode, counts as one that ended.
//
// Which mode was on? The value false in ctl.Durable ends the durable mode when a majority of each group
// has it on disk. The survivor reaches a majority, too, so it reaches a journal that has the value. If a
// free process is next to that journal, it sends its state with each handshake. If another survivor is,
// it has applied the value, and the first survivor decides when it has applied as much. The value true
// counts in a state that also has the reports of a majority: every write before it is in that state, or
// durable. It also counts in a recovered cluster that has inherited it, by rule 6. A survivor knows the
// others as of the time Limits.Present. So a change of the mode needs that time until this argument holds
// for it.
//
// # Two clusters
//
// People break the assumptions: they restore, copy, empty and roll back disks. Then two clusters can
// exist, and no node can know which one counts. So none guesses (follow.go):
//
//   - A node follows another cluster only if that has everything which the node's tree shows to be
//     durable. The revision at which the other line left its own decides. Within the assumptions this
//     always holds, since nothing durable is missed. If that record has expired, a node whose journal
//     the other cluster lists saves a snapshot, and follows.
//   - A node never forgets what it knew to be durable. A founder notes that in the line, for all nodes
//     that have answered. A late node that knows more joins only when the cluster serves.
//   - A node with quorum gives up its tree only by an operator's decision. A cluster of one always has
//     quorum. It stops, and keeps its data, when a cluster of several with quorum lists its member.
//   - Two nodes are in conflict if neither may follow the other. A journal counts for no recovery with
//     which it is in conflict. No cluster is founded next to one that serves or could: see rivalsOf. An
//     operator settles a conflict, for one journal at a time.
//   - A node without a journal also follows a cluster of the same root that most of its seeds serve.
//
// Reports reach a tree about a second after the write. So outside the assumptions a node can follow
// without knowing that its last writes were durable. They then stay in the history of its journal.
//
// # Restores
//
// A restored journal is unbound at first: it has taken part in no founding. Its node asks only its
// seeds. It founds a recovered cluster when a majority of them is free in two rounds, each empty or
// restored from the same files, and no node answers with other data (restore.go). The new group has a
// journal for every seed, with a made-up id for an absent one. So by rule 6 the cluster serves only when
// a majority of the seeds has it on disk. These journals are bound: they follow another founder only
// once its cluster serves. Two majorities of the same seeds share a journal, so only one cluster ever
// does.
//
// # A forced quorum
//
// On an operator's command, all survivors that reach each other give up their trees. The one with the
// lowest journal founds a cluster from the newest state, with these survivors as the only group
// (force.go). That recovery counts as one that may have lost writes and locks. The operator vouches that
// K is over. Journals of K that return within reach are rivals, or follow. If a majority of them returns
// out of reach, two clusters serve.
//
// # A declaration
//
// The operator can declare that the forced cluster supersedes the lost members (supersede.go). The
// declaration is part of the line, so later recoveries inherit it.
//
//   - Of two lines that have parted, the one with the latest declaration since then supersedes the
//     other. First revisions order declarations, and a founder begins above each one that it knows. So
//     both sides come to the same result, and a later declaration reverses an earlier one.
//   - A node stops, with or without quorum, when it learns that a cluster which has served supersedes
//     its own. It keeps that line next to its journal, and passes it on. It needs no consensus for that,
//     since its cluster loses the quorum as the members stop.
//   - A node neither joins nor recovers a cluster that it knows to be superseded.
//   - A node with a journal follows the superseding cluster by itself only if its history shows no write
//     of a client since the lines have parted. That also holds before the other cluster serves: the
//     model loses a write otherwise. A survivor that the operator has confirmed needs no such proof.
//
// # Raising the revisions
//
// The side of a split brain that is given up can have the higher revisions, and so fencing tokens. A
// node writes the highest one to ctl.Above when it follows, or meets that side in a conflict. Each offer
// of that tree includes it in Highest, so every recovery begins above it (raise.go).
//
// An operator's command causes such a recovery: the members give up their trees, and take none of the
// same cluster while the command lasts. For the rules above that is a restart of these members, so it
// needs no further argument. The command refuses the fast mode, where a recovery can lose writes. It
// also refuses while trees differ, since a recovery takes the newest one, right or wrong.
//
// Files keep their revisions, also those in the queue of a lock: see ctl.TokenFloor.
//
// # Progress
//
// A group is added only if a majority of its journals has just reported: from then on, writes and
// recoveries need that majority.
//
// In the durable mode, a majority of the journals is enough to continue. In the fast mode, a majority of
// the members also has to end or to meet. Recovered clusters that agree on nothing in time are given up.
// The cluster comes back if, of any two nodes that are up, one knows the address of the other: a node
// asks its seeds, the members in its journal, and the nodes that have asked it. Safety does not depend
// on addresses.
//
// A node without quorum delays a connected majority only for a bounded time. None of these rules affects
// safety:
//
//   - The free processes take turns as the founder, in the order of their journals (turns.go).
//   - A survivor keeps its tree while it learns new entries, or hears a member that hears a majority. In
//     the second case other nodes join through it, and consensus passes their writes on.
//   - A node takes the slot of its predecessor by a write alone, which needs a link to one member. A
//     quorum without that node has to agree on it, because a new id inherits no votes.
//   - The times for which a node waits grow with those of its handshakes (limits.go).
//
// A node of a release before supported.Oldest delays every recovery for as long as it answers: see
// bootstrap/old_nodes.go. For safety it counts as silent, since the handshake refuses it.
//
// Restores and forced quorums have one founder, and wait for it. An operator is present there.
//
// A late node that waits until a recovered cluster serves cannot stand in for a founding member whose
// disk fails. The wait ends when that disk works, or that member stops.
//
// A node without seeds answers the others once its journal names other journals. A node with neither
// seeds nor a journal takes no part in a recovery. It keeps its tree until it meets a cluster that
// continues its own, and then attaches only to that cluster or to a later one.
//
// To simulate this for longer, or to replay a failure:
//
//	go test ./peer/internal/recovery -run Recovery -v -simtime 5m
//	go test ./peer/internal/recovery -run RecoverySimulated -v -seed 7
package recovery
