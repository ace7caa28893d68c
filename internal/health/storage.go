package health

import (
	"cmp"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/proto"
)

// This file has the findings about journals, backups, capacity limits and etcd's port. Each function
// returns the zero Finding if it finds nothing.

const (
	cureJournal = "Check the journal's log and disk, and free space or repair the disk"
	cureOwner   = "Give the data directory and its files to the journal's user with chown -R, and check their modes"
)

// journalCure returns the advice for journals that do not save.
func (f Facts) journalCure() string {
	for _, n := range f.nodes() {
		if own := recoveryOf(n).Own; own != nil && status.IsDenied(own.Problem) {
			return cureOwner
		}
	}
	return cureJournal
}

// nodes returns the statuses of all nodes that answer.
func (f Facts) nodes() []*proto.Status { return append([]*proto.Status{f.Status}, f.Others...) }

// stalled is the age of an unsaved change from which writes in the durable mode count as stopped.
// Journals report an idle cluster within ten seconds.
const stalled = 20 * time.Second

func (f Facts) notDurable() Finding {
	const why = "changes do not reach a quorum of the journals, so "
	switch r := recoveryOf(f.Status); {
	case r.Mode == proto.ModeDurable && r.BehindMS > stalled.Milliseconds():
		return Finding{Down, causeNotDurable, why + "writes are not acknowledged", f.journalCure()}
	case status.IsLate(r.BehindMS):
		return Finding{AtRisk, causeNotDurable, why + "a power cut loses them", f.journalCure()}
	}
	return Finding{}
}

func (f Facts) lateJournals() Finding {
	var late, addrs []string
	for _, j := range status.Late(recoveryOf(f.Status)) {
		late, addrs = append(late, name(j.Addr, "journal "+j.ID)), append(addrs, j.Addr)
	}
	if late == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeJournalBehind, subject(late, "is", "are") + " more than 60 s behind",
		f.unlessInConflict(addrs,
			"If the node is down, start it. Otherwise check the journal's log and disk")}
}

func (f Facts) failedJournals() Finding {
	var clauses []string
	for _, n := range f.nodes() {
		r := recoveryOf(n)
		problem := status.WhyUnsaved(r)
		if r.Own != nil {
			problem = cmp.Or(problem, r.Own.Problem)
		}
		if problem != "" {
			clauses = append(clauses, "the journal of "+name(n.Addr, n.ID)+" is failing: "+problem)
		}
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeJournalFails, list(clauses, "; "), f.journalCure()}
}

func (f Facts) missingJournals() Finding {
	without := recoveryOf(f.Status).Without
	if len(without) == 0 {
		return Finding{}
	}
	return Finding{AtRisk, causeNoJournal,
		subject(without, "has", "have") + " no data directory, so all data is in memory only",
		"Start every node with -data-dir"}
}

func (f Facts) newJournals() Finding {
	var addrs, commands []string
	for journal, addr := range recoveryOf(f.Status).NewJournals {
		addrs = append(addrs, addr)
		commands = append(commands, "for "+addr+", doozer rm "+ctl.NewJournalFile(journal))
	}
	if addrs == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeNewJournal,
		subject(addrs, "has", "have") + " returned with a new journal, so a data disk may not be mounted",
		"Reboot no other member. Stop the node and its journal, mount the disk, and start them, on one machine at a " +
			"time. If you have replaced the disk, confirm that: " + list(commands, "; ")}
}

func (f Facts) lateBackups() Finding {
	var late []string
	for _, b := range recoveryOf(f.Status).Backups {
		if status.IsLate(b.BehindMS) {
			late = append(late, ctl.Backups+"/"+b.Name)
		}
	}
	if late == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeBackup,
		byNumber(len(late), "the backup ", "the backups ") + subject(late, "is", "are") + " more than 60 s behind",
		"Start doozer-backup run, or check its log and disk. If it is retired, delete that file"}
}

func (f Facts) lostWrites() Finding {
	var clauses []string
	for _, loss := range recoveryOf(f.Status).Losses {
		clauses = append(clauses, "the backup "+loss.Backup+" has them in "+loss.Snapshot)
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeLoss, "acknowledged writes are missing: " + list(clauses, "; "),
		"Take what you need from there, and then move it out of the backup's directory"}
}

// The percentages of its limit from which the tree or a directory counts as nearly full, and as
// full. A write that would exceed the limit is refused, so 100 is hardly ever reached.
const (
	nearlyFull = 90
	full       = 99
)

// IsNearlyFull reports whether a size is so close to its limit that the cluster is at risk.
func IsNearlyFull(used, most int64) bool {
	return float64(used)/float64(max(most, 1))*100 >= nearlyFull
}

// Fullness returns "full" or "nearly full" for a size that is close to its limit, and otherwise "". A negative
// limit means none.
func Fullness(used, most int64) string {
	switch {
	case most < 0 || !IsNearlyFull(used, most):
		return ""
	case float64(used)/float64(max(most, 1))*100 >= full:
		return "full"
	}
	return "nearly full"
}

func (f Facts) fullTree() Finding {
	var clauses []string
	check := func(what string, used, most int64) {
		if state := Fullness(used, most); state != "" {
			clauses = append(clauses, what+" is "+state)
		}
	}
	check("the store", f.Status.Bytes, f.Status.MaxBytes)
	for _, q := range f.Status.Quotas {
		check(q.Dir, q.Bytes, q.MaxBytes)
	}
	if clauses == nil {
		return Finding{}
	}
	found := Finding{AtRisk, causeFull, list(clauses, ", ") + ", and writes above the limit are refused",
		"Delete files, or raise the limit: -max-bytes on all nodes, the disks of the journals, or the file below " +
			"/ctl/quota"}
	for _, n := range f.nodes() {
		if n.SessionUse != nil {
			return withSessions(found, n.SessionUse, n.Bytes)
		}
	}
	return found
}

// withSessions adds to the finding about a full store that sessions take much of it.
func withSessions(found Finding, use *proto.SessionUse, treeBytes int64) Finding {
	share, command := "much", "doozer status as an administrator, to learn their user"
	if 2*use.Bytes > treeBytes {
		share = "most"
	}
	found.Why += "; sessions take " + share + " of the store"
	if use.User != "" {
		found.Why += ", above all those of " + use.User
		command = "doozer end-sessions " + use.User
	}
	found.Cure = "If a program leaks sessions, stop it, and run " + command + ". Otherwise delete files, or raise the limit"
	return found
}

// LimitBelowTree says why a value of -max-bytes would stop the writes of a node's cluster, or returns "".
func LimitBelowTree(maxBytes int64, st *proto.Status) string {
	if maxBytes <= 0 || maxBytes > st.Bytes {
		return ""
	}
	return fmt.Sprintf("max-bytes is %d bytes, and the tree already has %d: check its unit. As soon as one member "+
		"runs with that limit, the whole cluster refuses writes that add data", maxBytes, st.Bytes)
}

func (f Facts) refusingNodes() Finding {
	var names []string
	for _, n := range f.nodes() {
		if n.RefusesClients() {
			names = append(names, name(n.Addr, n.ID))
		}
	}
	if names == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeRefuses,
		subject(names, "has", "have") + " refused clients or watches in the last 5 minutes",
		"The node's log names the limit. Raise -max-clients, ulimit -n, -max-clients-host or -max-watches, " +
			"or add nodes"}
}

func (f Facts) failedEtcdPorts() Finding {
	var clauses []string
	for _, n := range f.nodes() {
		if n.Etcd != nil && n.Etcd.Problem != "" {
			clauses = append(clauses, "etcd's port at "+name(n.Addr, n.ID)+" does not work: "+n.Etcd.Problem)
		}
	}
	if clauses == nil {
		return Finding{}
	}
	return Finding{AtRisk, causeEtcd, list(clauses, "; "),
		"Check the node's log, and fix the cause. The node restarts doozer-etcd automatically"}
}
