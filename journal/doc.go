// Package journal stores a cluster's data in files: every change with its revision in segments, and
// snapshots of the whole tree from time to time. doozer-backup writes and reads them. doozerd restores a
// lost cluster from them. The package does not use the network. The process that appends to a journal is
// called its writer, and the records that it syncs together are a batch. A borrowed record points into a
// reader's buffer, and is valid only until the next record is read.
//
// # A directory
//
// A segment, such as 00000003-0000000000049541.seg, has a number, and the revision after which it
// begins. The file gets this name when its head is durable. Each record has the revision of the record
// before it, which may be in another segment. So a missing change between two records is always noticed,
// wherever they are and whatever was damaged. Segments may overlap. The overlapping parts are equal,
// because the changes of a revision never change.
//
// So a damaged file never has to be cut off or repaired. Open starts at the newest complete snapshot,
// finds the revision up to which no change is missing, and continues after it in a new segment. If the
// cluster itself no longer has some changes, the next segment records the gap (Head.Gap). That segment
// can be used with a snapshot of the revision after which it begins, such as 0000000000164769.snap.
//
// Damage counts as an unfinished write only if no later bytes prove that it had been synced (torn.go).
// Otherwise LoadLatest returns ErrLost.
//
// A read error never counts as a missing file, nor as the end of one. If it hides the end of the
// journal, LoadLatest returns ErrLost, and the writer continues with a snapshot.
//
// A file is a sequence of frames (frame.go). Each has checksums of its position, kind, length and
// message. After a damaged part, reading continues at the next frame. The messages are those of
// journal.proto. A segment is a head, and a record for each revision that changed anything. The first
// record of a recovered cluster has that cluster's id, and is called a successor record. A snapshot is a
// head, the files, and a foot with their count. The third number in the name of a segment, if it has
// one, is the highest revision in earlier ones.
//
// The head of a snapshot can name the paths that clients have changed since an earlier one (touched.go).
// That only speeds up searches: a reader may ignore it, and a writer may leave it out.
//
// From store.RenewalsFormat on, the renewal of a session has no record. So a tree from a journal has the
// right sessions, but their files can be those of earlier writes.
//
// The other files of a directory are:
//
//   - id: the id of the journal, if a node recovers from it.
//   - durable: the durable mark. It holds a revision that was durable, with a checksum. It shows whether
//     the end of a segment is missing.
//   - superseded-by: the node's note that a forced quorum has superseded its cluster.
//   - discarded-*.snap: a tree that the node has given up for another one. No reader uses it.
//   - discarded-*: a directory with the journal's files from before the node gave up that tree.
//   - disputed: an empty file. The writer has to save the newest tree as discarded-*.snap.
//   - may-bootstrap: an empty file. A node with -bootstrap-once may found an empty cluster.
//   - ages.json: how long the writer has run, and when each snapshot appeared.
//   - keep.less: an empty file. The journal has the lower default limits of a member's journal.
//   - reserve: holds space for a recovery, in the journal of a member. Its content means nothing.
//   - status.json: the state that "doozer-backup status" prints.
//   - verify.now: an empty file. It asks the running writer to verify the directory.
//   - lock: locked by the running writer.
//   - lock.turn, lock.reserved: locked by the writer of a member's journal. A writer that the node has
//     started locks the first, and a standalone writer locks the second.
//   - id.tmp: an id that a node may have read before a power cut. The next run takes it if it is
//     complete, and the file id is missing.
//   - other *.tmp: an unfinished file. The next run deletes it, or overwrites it.
//
// # Reading order
//
//   - frame.go, skip_bad_blocks.go: frames, and how readers get past damage.
//   - disk.go: the file system, through which all access to files goes.
//   - names.go, segment.go, snapshot.go: the two kinds of files.
//   - archive.go, merge.go, tree.go, part.go: all changes of a directory, the tree of a revision or a
//     part of it, and differences of trees.
//   - latest.go, packed_snapshot.go: the newest complete state, which loads quickly.
//   - history.go, borrowed_record.go: that state with the latest changes, as the store of a node.
//   - revisions.go: the last revision, the revision of a time, and the available ranges.
//   - touched.go: the segments that a search for a path can skip.
//   - writer.go, segment_file.go, recover.go, durable_mark.go, lock.go: appending, and how a journal
//     continues after any failure.
//   - supersede.go: how it continues after a recovery that was interrupted.
//   - salvage.go, salvage_snapshot.go: the readable parts of damaged files, as one tree.
//   - other_formats.go: files that are mistaken for snapshots.
//   - torn.go, scrub.go: unfinished writes and damage, and the search for it in the background.
//   - verify.go, prune.go, restore.go: checking, dropping old files, and the first revision of a
//     restored cluster.
package journal
