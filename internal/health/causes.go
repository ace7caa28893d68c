package health

// runbook is the command that prints the page with the steps for each cause.
const runbook = "doozer help doc/recover.md"

// Cause is a kind of finding.
type Cause struct {
	Name    string `json:"cause"` // stable, for programs and alerts
	section string // of the runbook; "": there is nothing to do
}

// The causes. Each has a row in the table with which the runbook begins.
var (
	causeNone          = Cause{"none", ""}
	causeUnreachable   = Cause{"unreachable", "no-node-answers"}
	causeWaits         = Cause{"waits", "nodes-wait"}
	causeNoMajority    = Cause{"no-majority", "quorum-is-lost"}
	causeNotDurable    = Cause{"not-durable", "writes-are-not-saved"}
	causeConflict      = Cause{"conflict", "two-clusters-have-met"}
	causeDiffers       = Cause{"differs", "the-trees-differ"}
	causeUnconfirmed   = Cause{"unconfirmed", "a-node-has-given-up-its-tree"}
	causeContradiction = Cause{"contradiction", "a-log-entry-has-two-values"}
	causeRevisions     = Cause{"revisions", "raise-the-revisions"}
	causeStuck         = Cause{"stuck", "a-node-is-stuck"}
	causeCertificate   = Cause{"certificate", "a-certificate-expires"}
	causeRotation      = Cause{"rotation", "a-rotation-is-unfinished"}
	causeTiming        = Cause{"timing", "the-timing-differs"}
	causeSilent        = Cause{"silent", "a-member-is-missing"}
	causeSlot          = Cause{"slot", "a-member-is-missing"}
	causeCut           = Cause{"cut", "a-member-is-cut-off"}
	causeLookup        = Cause{"lookup", "a-member-is-cut-off"}
	causeUncallable    = Cause{"uncallable", "a-member-is-cut-off"}
	causeRestarts      = Cause{"restarts", "a-member-keeps-restarting"}
	causeMixed         = Cause{"mixed", "the-addresses-lead-to-different-clusters"}
	causeLoss          = Cause{"loss", "acknowledged-writes-are-missing"}
	causeJournalFails  = Cause{"journal-fails", "a-journal-fails"}
	causeJournalBehind = Cause{"journal-behind", "a-journal-fails"}
	causeNoJournal     = Cause{"no-journal", "a-node-has-no-journal"}
	causeNewJournal    = Cause{"new-journal", "a-member-has-a-new-journal"}
	causeFull          = Cause{"full", "the-store-is-full"}
	causeRefuses       = Cause{"refuses", "a-node-refuses-clients"}
	causeEtcd          = Cause{"etcd", "the-port-for-etcd-fails"}
	causeBackup        = Cause{"backup", "the-backup-is-behind"}
	causeLag           = Cause{"lag", "a-node-is-slow"}
	causeNetwork       = Cause{"network", "the-network-is-slow"}
	causeSlow          = Cause{"slow", "a-node-is-slow"}
)

// Steps returns the command that prints the runbook's section for a cause, or "" if there is
// nothing to do.
func (c Cause) Steps() string {
	if c.section == "" {
		return ""
	}
	return runbook + "#" + c.section
}
