// Package nodesim simulates clusters of whole nodes: package peer with its server, the writer of
// each journal, a backup, and Go clients. They are the real code, wired as cmd/doozerd and
// cmd/doozer-backup wire it (programs.go). They run in the virtual time of testing/synctest, on the
// network of kit/memnet and the disks of kit/memdisk. The page, DNS and TLS are not part of it.
//
//	go test ./internal/test/nodesim -simtime 5m                          # scripts, and fresh seeds
//	go test ./internal/test/nodesim -run RandomFaults -seed 7 -count 20  # one seed
//	go test ./internal/test/nodesim -run Scripts/power_cut -v -log       # print the logs
//
// This shows how much of the product the scripts and seeds reach:
//
//	go test ./internal/test/nodesim -simtime 1m \
//		-coverpkg ./peer/...,./server,./internal/api/durable,./internal/journaling/...
//
// # Scenarios
//
// A scenario is a layout (layout.go) and a list of steps (step.go): faults, their ends, changes by
// an operator, and checks. Scripts are written out, in script*_test.go. A seed draws a random
// scenario (schedule.go), within the assumptions of doc/guarantees.md: until the cluster is whole
// again, only a minority of the members loses its journal, and no journal is copied or goes back.
// In a third of them the servers are in zones or regions, and in a third the rates of the nodes'
// clocks are wrong (distance.go).
//
// Most seeds have one round of faults. More than half of the rounds aim (schedule_aimed.go): they cut
// the power right after an acknowledgement, a grant of the lock or a change of the journal groups.
//
// A third of the seeds end with a round whose cause passes (schedule_passing.go): other programs take the
// room on small disks for a while, or members die while another one sends its clients away. The cluster
// then has to serve before an operator deletes a file or starts a node.
//
// The command in the folder mutants plants bugs, and measures how soon fresh seeds find them.
//
// The same seed gives the same steps, and the same operations for each client. A run is no exact
// replay: goroutines are scheduled by chance, and nodes draw their ids and pauses themselves. So a
// failure may take several runs to return. It prints the seed, the steps with their times, and a
// file with the logs of all processes. To shorten it, copy the steps into a script, and remove
// some.
//
// # Checks
//
// Clients read, write, watch and compete for a lock during all steps (load.go). After the last one,
// all faults end, and observed.go checks what they have seen, mostly with kit/consistency:
//
//   - The history of each file is linearizable.
//   - No write has happened twice, or despite an error, and all nodes have the same table of outcomes
//     (counters.go).
//   - No recovery has dropped a durable write, or in the durable mode anything that a client saw.
//   - The lock had one holder at a time, and its tokens rose. No recovery undid a grant (lock.go).
//     With three seeds of four the sessions are persistent. doubt_test.go aims at their rules.
//   - A watch missed no change, unless it ended with "too late". It ended at each recovery in the
//     fast mode, and in the durable mode only if the journals could lack history (watches.go).
//   - The history of each node has the same changes, as far as it goes back, and none that a recovery
//     has dropped (history.go).
//   - Reads of old revisions agree with the writes, and with each other (past.go).
//   - All nodes, all journals and the backup have the same files at the last revision.
//   - The whole trees of all nodes are equal, with sessions that were renewed during all faults. The
//     journals and the backup have that tree, too, and no renewal (renewals.go).
//   - No node has reported a differing journal or tree, or a contradiction (restart.go).
//   - In a random scenario, no node has asked for a person or reported a conflict (reports.go).
//
// Other checks are steps. They are about the times of changes (times.go), watches from an old
// revision, lifetimes, and progress (progress.go): once a majority of the journals works, the
// cluster serves. Once all faults have ended, each node serves, each slot has a member, and each
// journal and the backup follow. Only the service manager helps with that: it starts a program
// again that has failed. checks_test.go shows that the checks fail when they should.
//
// A third of the seeds also read at all nodes right after writes, while one node lags
// (fresh_reads.go). TestRandomLapses draws losses of quorum, and checks that the sessions and TTLs of
// dead clients end neither early nor late. TestRandomIdleness has no load: it reads the journals of
// an idle cluster, sends requests, breaks disks and cuts the power.
//
// # Lasting faults
//
// A cluster that only waits for the end of its faults passes the checks above. So in
// TestRandomLastingFaults no fault ends (schedule_lasting.go). A majority stays connected, with any
// delay and jitter up to slowestMessage, and has to keep serving within the times in liveness.go.
// In the durable mode it then has to get over a power cut or a restart. The load and its checks run
// as usual. On slow links a new connection takes four round trips, as with TLS and a secret.
// script_slow_test.go has other exchanges on such links, such as a forced quorum.
//
// # Weak members
//
// In TestRandomWeakMembers a minority has narrow links, and the load is above or below their
// capacity. The other members have to stay quick, and the weak ones have to stay members. Large
// clusters are costly, so its fixed seed has a cluster of three.
//
// # Incidents
//
// TestRandomIncidents draws what people do outside of the assumptions (schedule_incidents.go):
// restores, old, copied and emptied disks, flipped bits, and the commands -follow and -force-quorum
// (commands.go). Data may be lost then, so the load is a ledger of durable writes (ledger.go), and
// each incident says at which nodes and times it allows a loss or a second cluster. The checks are:
//
//   - All nodes have each other write, and the revisions of the writes rise.
//   - A node that cannot follow waits for a person, and the cluster reports the conflict.
//   - Once a loss can be known, no status says that no write is missing.
//   - A disk that had the last copy of a write still has it in the end (disks.go).
//   - A superseded site stops for good, and the backup does not return to it (schedule_sites.go).
//   - After the commands the cluster is whole, the conflict has ended, and the revisions are above
//     those of both sides.
//
// # What is not modeled
//
// A goroutine cannot be killed or frozen, so faults act on the input and output of a process.
//
//   - After a kill, nothing that the process does reaches a network or a disk. For all others it
//     has ended. But computing takes no virtual time, so a kill or a power cut falls only where the
//     process waits: for a timer, a packet or a sync. It never falls between two writes that follow
//     each other at once.
//   - During a pause, the input and output of the process wait, but its timers fire. So it notices
//     the silence while it lasts. A real process would find all its timers expired at once. No
//     pause falls between the check of a lease and the read that relies on it.
//   - A wrong rate affects the clock by which a node's consensus, read leases and sessions go, and
//     the timer of its ticks. Other timers, and the clocks of clients, are right.
//   - A wrong wall clock affects the cluster's time, the arrival of a journal's records, and the
//     first revision of a cluster. Status files, the deadlines in sessions' files and the ages of
//     files have the right time.
//   - Each connection has a goroutine, since pollers need sockets. The writer is always a child of
//     its node, and their link is no socket pair.
//   - There is no limit of memory or processor time, and trees are small.
package nodesim
