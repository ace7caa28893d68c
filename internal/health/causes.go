// To add a cause:
//
//  1. Declare it below. Write its section of the manual, and add its name to the list in
//     doc/reference.md#causes-of-doozer-status.
//  2. Write a method of Facts that returns its Finding, or the zero Finding, and call it in Assess.
//     lookups.go is a short model. Add a row to situations in health_test.go.
//  3. A new fact about a node is a field of proto.Status, set in peer/status.go. During a roll, some
//     nodes leave it zero. If it reveals hidden files, clear it in HideStatus of internal/rights/visible.
//  4. A finding blocks "doozer status -wait", and a new one halts "doozerd roll". If a faultless roll
//     causes it, extend isExpected in cmd/doozerd/internal/roll/decide.go.
//
// The web UI, the metrics and the alert DoozerAtRisk need no change.

package health

// help is the command that prints a page of the manual.
const help = "doozer help doc/"

// runbook is the prefix of links into the manual's page that has the steps for most causes.
const runbook = "recover.md#"

// Cause is a kind of finding.
type Cause struct {
	Name    string `json:"cause"` // stable, for programs and alerts
	section string // the manual's page and heading with the remedy, or "" if there is nothing to do
}

// The causes. doc/reference.md lists their names.
var (
	causeNone          = Cause{"none", ""}
	causeUnreachable   = Cause{"unreachable", runbook + "no-node-answers"}
	causeWaits         = Cause{"waits", runbook + "nodes-wait"}
	causeOldRelease    = Cause{"old-release", runbook + "a-node-is-too-old"}
	causeNoMajority    = Cause{"no-majority", runbook + "quorum-is-lost"}
	causeNotDurable    = Cause{"not-durable", runbook + "writes-are-not-saved"}
	causeConflict      = Cause{"conflict", runbook + "two-clusters-have-met"}
	causeDiffers       = Cause{"differs", "recover-rare.md#the-trees-differ"}
	causeUnconfirmed   = Cause{"unconfirmed", "recover-rare.md#a-node-has-given-up-its-tree"}
	causeContradiction = Cause{"contradiction", "recover-rare.md#a-log-entry-has-two-values"}
	causeRevisions     = Cause{"revisions", "recover-rare.md#raise-the-revisions"}
	causeStuck         = Cause{"stuck", runbook + "find-your-case"}
	causeCertificate   = Cause{"certificate", runbook + "a-certificate-expires"}
	causeRotation      = Cause{"rotation", "maintenance.md#rotate-the-secrets-and-the-ca"}
	causeTiming        = Cause{"timing", "maintenance.md#change-a-setting"}
	causeSilent        = Cause{"silent", runbook + "a-member-is-missing"}
	causeSlot          = Cause{"slot", runbook + "a-member-is-missing"}
	causeCut           = Cause{"cut", runbook + "a-member-is-cut-off"}
	causeLookup        = Cause{"lookup", runbook + "a-member-is-cut-off"}
	causeUncallable    = Cause{"uncallable", runbook + "a-member-is-cut-off"}
	causeRestarts      = Cause{"restarts", runbook + "a-member-keeps-restarting"}
	causeMixed         = Cause{"mixed", runbook + "the-addresses-lead-to-different-clusters"}
	causeLoss          = Cause{"loss", "recover-rare.md#acknowledged-writes-are-missing"}
	causeJournalFails  = Cause{"journal-fails", runbook + "a-journal-fails"}
	causeJournalBehind = Cause{"journal-behind", runbook + "a-journal-fails"}
	causeNoJournal     = Cause{"no-journal", "durability.md#add-data-directories"}
	causeNewJournal    = Cause{"new-journal", runbook + "a-member-has-a-new-journal"}
	causeFull          = Cause{"full", runbook + "the-store-is-full"}
	causeMemory        = Cause{"memory", runbook + "a-node-lacks-memory"}
	causeRefuses       = Cause{"refuses", runbook + "a-node-refuses-clients"}
	causeEtcd          = Cause{"etcd", "troubleshooting.md#etcds-port-does-not-work"}
	causeBackup        = Cause{"backup", runbook + "the-backup-is-behind"}
	causeLag           = Cause{"lag", runbook + "a-node-is-slow"}
	causeNetwork       = Cause{"network", runbook + "the-network-is-slow"}
	causeSlow          = Cause{"slow", runbook + "a-node-is-slow"}
	causeRejected      = Cause{"rejected", "watchers.md#when-programs-reject-a-change"}
)

// Section returns the page of the manual and the heading with the steps for a cause, as in
// "recover.md#nodes-wait", or "" if there is nothing to do.
func (c Cause) Section() string { return c.section }

// Steps returns the command that prints the manual's section for the cause, or "".
func (c Cause) Steps() string {
	if c.section == "" {
		return ""
	}
	return help + c.section
}
