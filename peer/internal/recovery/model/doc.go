// Package model has a model of package recovery in Promela, and a test that checks it with spin.
//
//   - state.pml: trees, clusters, journals and processes.
//   - rules.pml: the decisions, under the names that they have in packages recovery and lineage.
//   - recovery.pml: the properties, and the steps of clusters, hosts, founders and people.
//   - instance.pml: the bounds of a search, and the rules that it can take out.
//
// Nothing derives the model from the code. After a change of a rule, change both.
//
// # Properties
//
// Within the assumptions of package recovery:
//
//   - OneServes: once a cluster serves, no cluster that served before it has a quorum.
//   - OneQuorum: at most one cluster has a quorum, whether it serves or not.
//   - Over: no cluster is founded while the old one has a quorum, unless a founding member of the
//     old one was still free.
//   - Lossless: the cluster that serves has each durable write, or has announced a loss. This also
//     holds with an emptied journal, if the group stays the same.
//   - Follows: every journal may follow that cluster without an operator.
//
// Also with emptied, rolled-back and restored journals, and with a forced quorum:
//
//   - Kept: a journal replaces its tree only by one with all that it has ever known to be durable.
//
// With forced quorums that a person declares to supersede the lost members, in place of Kept:
//
//   - Stopped: a node that has met such a cluster never again runs in one that this supersedes.
//   - Spared: no meeting stops the cluster with the latest declaration, or any if there is none.
//   - Written: a superseded journal drops no write of a client.
//
// # Abstractions
//
// Any node can meet a declared cluster, which stands for hearing of it from a stopped peer, too. No
// founder drops a declaration, so a node need not replace the one that it remembers when it serves.
//
// Consensus is assumed: a cluster appends an entry in one step while a majority of its members has
// its tree. A change of the members is in force at once. A journal syncs and reports in one step.
// Revisions are only ordered. A new cluster takes any rank above those that its founder knows, and
// a restore takes the highest one.
//
// There is no network and no time. Any node may be silent, restart or give up its tree, and any
// free process may be the founder. That includes the runs which Choose, rivalsOf and the turns of the
// founders allow. A restart mostly happens in the step that needs the new process, since an earlier
// one only prevents steps. At most one founder at a time has other steps between its answers. The
// goals show that good states are reachable, not that every run reaches one.
//
// Left out: the fast mode, the time before the first group, copies of a journal, nodes without one,
// expired lines, claims on a cluster of one, the command -follow, and restores with different
// files or seeds.
//
// # Reading a counterexample
//
// The test prints one line a step. Trees and clusters have numbers in the order of their creation.
// Sets are bit masks: "members 6" are the hosts 1 and 2.
//
//	go test ./peer/internal/recovery/model -v -run Spin/without/GroupOnDisk
package model
