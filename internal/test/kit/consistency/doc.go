// Package consistency records what the clients of a cluster see, and checks it against
// doc/guarantees.md. internal/test/chaos uses it with real processes, and internal/test/nodesim in
// virtual time.
//
//   - A Drawer reads and writes the files of a Keyring. CheckFiles says whether the history of each
//     file is linearizable.
//   - A Watcher records the changes of these files. CheckRecords finds gaps, and CheckWrites finds
//     acknowledged writes that no watcher received.
//   - CheckGrants finds a lock with two holders, and CheckSemaphore a semaphore with too many.
//   - A recovery can undo writes that were not durable. RemoveLost takes them out of a history, and
//     CheckLost says whether they could be lost.
package consistency
