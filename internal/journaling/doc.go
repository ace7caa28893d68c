// Package journaling explains how changes get from a node to its journal, and what a node does when that
// disk is slow, full or gone. The code is in three packages:
//
//   - writer follows a node, commits its changes, saves snapshots and makes room. It runs in
//     doozer-backup, and doozerd does not link it.
//   - child starts that program from doozerd, and talks to it.
//   - status says how a journal is doing, and what "late" means.
//
// Next to them, package journal has the files on disk, internal/api/durable decides when a write may be
// answered or shown, and peer/internal/recovery decides how a cluster continues from its journals.
//
// A node keeps its tree in memory, and another process writes the journal. So a failing disk can delay
// answers, but it does not stop a running node, which may have the only copy of the tree.
//
// Below, a file and its functions stand in parentheses. Paths that begin with writer, child or status
// are in this directory. The others begin at the root of the repository.
//
// # One durable write
//
// Before the first write, doozerd -data-dir has started the writer (child/supervisor.go: Start). The
// writer has connected through a private socket (child/link.go: Dial), and watches all files after the
// last revision of its journal (writer/tailer.go: followStretch). A writer can also run as a service
// of its own. The path of a write is the same then.
//
//  1. The members agree on the write, and each node applies it to its store.
//  2. The node of the client holds the answer back (server/durable.go: delayWriteLocked), if the write
//     has to wait for the disks (internal/api/durable/writes.go: NeedOfWrite). TCP and HTTP share that
//     decision (internal/api/durable.go: BeginDiskWait).
//  3. Each node sends the change to its writer (server/journal_feed.go: Send).
//  4. The writer makes one record of each revision, and queues it (writer/change_queue.go: readWatch).
//  5. It appends the queued records as one batch (writer/committer.go: commitBatch), which the journal
//     writes and syncs (journal/writer.go: Sync).
//  6. It reports the revision to its node with the verb SAVED (writer/saved_report.go: reportCommit).
//  7. That node notes the revision (peer/recovery.go: noteSaved), and sends it to the other nodes
//     (peer/journal_news.go: sendSaved).
//  8. The write is durable when a majority of the members' journals has reported it
//     (peer/internal/recovery/tree.go: DurableNow). The node of the client then sends the answer
//     (server/durable.go: answerDurable).
//
// Once a second, or at once after a change that concerns members or recovery, each writer also writes
// its revision to the tree (writer/saved_report.go: reportSaved). The nodes decide about members and
// recovery by these reports.
//
// Renewals of sessions do not take this path, because they would fill the journal: see
// store.RenewalsFormat. The node does not send them (server/journal_feed.go: sendToJournal), and a
// backup drops them (writer/renewals.go: dropRenewals).
//
// # A cluster at rest
//
// While only pulses (the nodes' heartbeats) and the journals' reports are written, the node holds them
// back from its writer (server/idle_sync.go: mayHold), so the journal syncs and reports only every 5 s,
// in an idle sync. Any other change makes the node send them at once. So does a client of any node that
// waits for the revision of a pulse, or may have seen it (peer/journal_news.go: rouseJournals).
//
// # A slow disk
//
// While a majority of the journals keeps up, writes do not wait for the slow one.
//
// In the writer, changes wait while a commit runs, and the next batch is larger. The queue takes about
// 64 MiB (writer/change_queue.go: put). Further changes wait in the node's history. If the history drops
// them first, the journal gets a gap, and continues with a new snapshot (writer/tailer.go:
// followStretches). A commit has no time limit.
//
// If no majority keeps up, the writes that wait for the disks fail after 10 s, in Go with ErrNotDurable
// (internal/api/durable.go: LateError). They stay applied, and can still become durable. In the durable
// mode, a linearizable read of such a change fails after 5 s with "no quorum" (server/shown.go:
// delayReads) (internal/api/durable/shown.go: AwaitView). Both limits are fields of the Tracker
// (internal/api/durable/tracker.go: New).
//
// People learn of a slow disk in these ways:
//
//   - A journal is late when it lacks a change that is older than a minute (status/recovery_text.go:
//     IsLate). The nodes log that (peer/internal/recoveryreport/reporter.go: logBehind), and "doozer
//     status" and the web page name the journal (status/recovery_text.go: Lines).
//   - In the durable mode, a node is not ready while the durable revision is late (health.Readiness).
//   - The cluster is "at risk" while a journal or the durable revision is late. In the durable mode it
//     is "down" once a change has waited for 20 s (internal/health/storage.go: notDurable,
//     lateJournals). The alerts in doc/prometheus/alerts.yml have their own copy of the minute.
//   - The writer saves its lag and its errors in status.json each second (writer/reports.go:
//     publishStatus), and the node reads that file in a goroutine of its own (status/monitor.go:
//     Follow). If that read hangs for 10 s, the node says that the disk does not answer. If the file is
//     10 s old, or the writer has ended, it says when the writer last wrote the file (status/monitor.go:
//     State, readOwnJournal, noteEnd). The node stays ready, but the cluster is "at risk"
//     (internal/health/storage.go: failedJournals).
//   - A node is not ready until its journal has saved something since the start
//     (status/recovery_text.go: WhyUnsaved).
//
// # A full disk
//
// Only a new snapshot lets a journal drop its changes, so there must always be room for one. The newest
// snapshot and its changes may therefore take half of the disk (writer/space.go: mayAdd, checkRoom). The
// writer removes history early to keep that room, and warns before the disk is full
// (writer/compactor.go: dropOldFiles, measure).
//
// While other programs leave no room for a snapshot, the changes may take only an eighth of the newest
// snapshot's size. So the next one fits when the room returns, and the journal continues by itself. For
// the same reason, changes do not run far ahead of a snapshot that is being copied from the node
// (writer/space.go: outrunsBase). A verification closes a snapshot that was pruned, since the open file
// would keep its space (journal/scrub.go: scrub).
//
// The writer measures each second for how large a tree it has room, and adds that to its report in the
// tree (writer/room.go: tendDisk). The nodes refuse writes as "over quota" beyond the room of a majority
// (peer/internal/recovery/room.go: Room). So a growing tree stalls only a minority.
//
// A recovered cluster serves only when its journals have saved its first changes. These may exceed half
// of the disk, and a file holds space for them (writer/reserve.go: fillReserve).
//
// If a batch does not fit, the writer keeps it and tries these steps in order (writer/committer.go:
// commitRetrying):
//
//  1. It removes history, or replaces changes by a snapshot (writer/space.go: makeRoom).
//  2. It begins again with a snapshot of the node, if that fits (writer/space.go: treeFits).
//  3. It waits for a second, and tries again.
//
// If a snapshot of the node does not fit, as after a start, the writer removes the history before it
// tries again (writer/tailer.go: baseFailed).
//
// Meanwhile the cluster sees a slow disk. The error is in status.json, which needs no new space
// (status/journal.go: Save). A child also sends it to its node (writer/parent.go: tellDisk).
//
// A backup, from which no node recovers, removes nothing early. It only waits and tries again.
//
// # A disk that is broken or gone
//
//   - A write or a sync fails. The journal gives up the segment (journal/writer.go: abandonSegment). The
//     writer tries the batch again each second, in a new one (writer/committer.go: commitRetrying).
//   - Files of the journal are removed. The writer checks for that before it reports a batch
//     (writer/committer.go: checkFiles), and begins again with a snapshot. The journal keeps its id
//     (writer/tailer.go: baseSaved).
//   - Files are damaged. The writer reads them again in the background, and takes a new snapshot of the
//     node (writer/scrubber.go: scrubAll, requestRepair). It also writes a lost id again
//     (writer/committer.go: keepID).
//   - The disk has returned to an older state. The tree has a higher report than the journal has
//     revisions, so the writer begins again with a snapshot (writer/member.go: nextStretch).
//   - The disk is not mounted. An empty journal would hide the real one, so a new journal waits for the
//     disk that /etc/fstab names (writer/mounts.go: awaitDisk).
//   - The journal cannot be opened. A child sends the reason to its node, and tries again
//     (writer/parent.go: RunChild). A writer that runs by itself ends with the error.
//   - The child ends. The node starts it again, after a pause of up to 10 s (child/supervisor.go:
//     keepChild).
//
// When the node ends first, its child writes the changes that have arrived, and then ends
// (writer/parent.go: followNode). The next node waits for that before it reads the journal
// (child/supervisor.go: Await).
package journaling
