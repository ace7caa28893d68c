package subcmd

import (
	"context"
	"path"

	"github.com/ha/doozer/client"
)

// The node gives a lock's holder time to stop if a write takes its lock: see client.Holder. This file asks for
// that, and tells the user when the lock passes on.

// nowHelp describes the flag -now of the verbs with Verb.TakesLocks.
const nowHelp = "take a lock from its holder at once: that program has stopped"

// withHolder returns the context for the writes of a verb that can take a lock.
func (inv *Invocation) withHolder(ctx context.Context) context.Context {
	if inv.Now {
		return client.WithHolder(ctx, client.HolderStopped)
	}
	return client.WithHolder(ctx, client.HolderRuns)
}

// ReportLockWait tells the user when the locks pass on whose holders the verb's writes have given time to stop.
// entries are the holders' files in the queues of these locks. A verb that does not know them need not call it.
func (inv *Invocation) ReportLockWait(entries []string) {
	inv.isLockWaitReported = true
	if wait := client.LockWait(inv.Life); wait > 0 {
		for _, entry := range entries {
			inv.Report("the session leaves the lock %s within %v; if its program has stopped: doozer rm -now %s",
				path.Dir(entry), wait, entry)
		}
	}
}

// reportAnyLockWait is ReportLockWait for a verb that has not called it.
func (inv *Invocation) reportAnyLockWait() {
	if wait := client.LockWait(inv.Life); wait > 0 && !inv.isLockWaitReported {
		inv.Report("a session has ended, and its locks pass on within %v, when its program has had time to stop", wait)
	}
}
