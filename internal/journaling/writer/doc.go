// Package writer follows a cluster and writes its changes to a journal. It is the engine of
// "doozer-backup run". The package comment of internal/journaling describes the whole path of a write,
// and what happens when a disk fails.
//
// A journal is of one of two kinds. A backup follows any node of a cluster, and no write waits for it.
// The journal of a member follows only the node next to it. It reports each commit, since durable writes
// wait for that, and the node recovers from it.
//
// The package leaves the process alone: it handles no signals, reads no environment variables, and uses
// neither the standard streams nor the settings of the runtime. All of that comes in through [Config],
// so several writers can run in one process.
//
// # Terms
//
//   - A stretch is the part of the changes that one watch delivers.
//   - A base is a snapshot that is copied from the cluster, and with which a stretch can begin.
//   - Routine changes are mainly pulses, and the reports of journals and backups.
//   - A successor is the cluster that a recovery has made from an earlier cluster.
//   - A rival is another cluster of the same origin at some of a backup's addresses.
//   - The reserve is a file that holds disk space for a recovery.
//
// # Reading order
//
//   - config.go, run.go: the settings, and the goroutines of a writer.
//   - tailer.go, cluster_files.go: the watch, and the snapshot with which a journal begins.
//   - change_queue.go, committer.go: from the watch to the disk.
//   - member.go, saved_report.go: the journal of a member, and its reports.
//   - tick.go: the one wake-up a second that all periodic work shares.
//   - continue.go: how a journal continues after recoveries.
//   - parent.go, private_socket.go, node_certificate.go: the ways to reach that member.
//   - cluster_identity.go, saved_tree.go, interrupted.go: which clusters a journal may follow, also
//     after an interrupted recovery.
//   - backup.go, survey.go, discard.go: how a journal moves to a cluster that lacks its data.
//   - compactor.go, space.go, mounts.go: snapshots and old files, full disks, and missing disks.
//   - scrubber.go: verification in the background, and repairs.
//   - state.go, reports.go, metrics.go: the status file, the report of a backup, and the metrics.
package writer
