// Package store is the versioned tree that every node builds from the same log: files, the history
// of their changes, and watches. It knows no network and no clock, and it is deterministic: the
// same mutations at the same revisions give the same tree, results and text in /ctl/err on every
// node.
//
// # Terms
//
// A revision, or seqn, is the number of a log entry. A mutation is the content of the entry: a set,
// a deletion, a transaction or a nop, encoded (EncodeSet, EncodeDel, EncodeTxn, EncodeNop). A
// change is the effect of a mutation on one file. A mutation that fails changes /ctl/err instead. A
// nop changes nothing, nor does the deletion of a missing file.
//
//   - name: one component of a path.
//   - record: the encoding of one change. Its fields are opaque metadata, such as the author.
//   - version: the content of a path from one revision on. A version is living if it is a file or a
//     directory, and otherwise a tombstone.
//   - history entry: one numbered element of the history, which holds one change.
//   - floor: the oldest revision that can still be read. The changes above it are "kept".
//   - format: a feature level. A mutation fails if it needs a higher format than the tree has.
//   - link: a file below /ctl that ties an ephemeral file to its session or TTL.
//   - renewal: a write that only keeps a session alive.
//   - weight: the bytes that a file or directory counts towards the size of the tree, and quotas.
//   - outcome: the remembered result of a write with a WriteID, so that a retry is not applied again.
//   - edit: a copy-on-write generation of the tree.
//   - epoch: a run of history entries during which the writer overwrites the newest versions in place,
//     without copying their pages.
//
// # One writer, any number of readers
//
// One goroutine calls Apply and Replace. It builds the next state next to the current one, and
// publishes it with one atomic store. All other functions can be called from any goroutine. Reads
// take no lock, except for the caches of listings and directories (listingCache), which the
// writer never touches. A View always shows the same state, whatever is written or trimmed
// meanwhile. The garbage collector frees what only that View needed.
//
// # A history across restarts
//
// A Replayer adds changes to a store in place of mutations, so a node can read its history from a
// journal, or from another node. A recovered cluster continues the history of the one before. The
// revisions in between are a Gap: At refuses them, and a watch gets no change of them. Whether a
// client's watch may cross a gap depends on what the recovery has lost, which the store does not
// know: see package internal/api.
//
// # Data structures
//
// The store keeps one chain of versions for each path, and a list of changes. One immutable root
// for each revision would be simpler, but takes more than ten times the memory. Reading order:
//
//   - mutation.go, txn.go: the encoding of changes and mutations. format.go: how new kinds of them
//     stay out of the log until all nodes know them. path.go, path_unicode.go: which paths are valid.
//   - history.go, versions.go: the versions of a path are a chain, newest first, through the
//     history. Entry i holds change i and the version that it replaced. A read at an old revision
//     follows the chain, with shortcuts where it is long. Old changes are dropped in chunks. No
//     version points to an older one, so no chain has to be cut while it is read. The newest
//     version of each path is in an array of pages, indexed by the path's id. An overwrite copies
//     at most four small pages. A View that finds a version newer than itself follows the chain.
//   - Package store/internal/btree: copy-on-write B-trees from path to id. They count their
//     entries, so the n-th one takes O(log n) steps. They change only when a path appears or
//     disappears.
//   - tree.go: one B-tree for each depth of the tree. The entries of a directory are neighbours
//     there, so a directory needs no structure of its own, and its size does not slow down writes.
//   - path_cache.go: a lock-free cache from path to id. An entry counts only if the version with
//     that id has that path.
//   - writer.go, store.go: how mutations are applied and states are published.
//   - session.go: the files that the store keeps for sessions. When an ephemeral file is deleted or
//     becomes persistent, its link is deleted too; when a session is deleted, a note remains until
//     its files are gone.
//   - renewals.go, watch_renewals.go: renewals of sessions, which stay out of the history.
//   - write_id.go, outcomes*.go: how a write that is sent again happens once.
//   - range.go, compare.go: the steps with ranges and comparisons. range_spans.go: where the paths of a
//     range are in the B-trees. range_cost.go: how much work the ranges of a transaction may be.
//   - quota.go: how much is stored. growth.go: how much a mutation adds. claims.go: whether there is
//     room for that. The store only reports this: it applies everything in the log.
//   - view.go, dir_cursor.go, listing.go, count.go, walk.go, arrivals.go, owners.go: reads.
//     differences.go: how an older view differs from the newest tree. log.go: the latest changes
//     first. Package store/internal/glob matches paths with patterns, and glob.go checks these.
//   - watch.go, await.go: watches. watch_index.go: which watches a change concerns. Only globs
//     whose beginning fits the path are compared. watch_long.go: revisions with many changes.
//     watch_lanes.go, watch_crowd.go, watch_deferred.go: the writer's budgets for one Apply, for notifying
//     watches, and for one change. watch_turns.go: how watches share a processor. hold.go: the changes
//     that the node's journal still lacks.
//   - restore.go, bulk_load.go: a store built from the files of another node.
//   - replay.go: a store built from another one and later changes, as journals and watches have
//     them. recovered.go, gap.go: how its history continues into a recovered cluster.
package store
