package recoveryreport

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// describeStatus returns the state of recovery as a tree shows it. behind returns the age of the oldest
// change above a revision.
func describeStatus(v store.View, behind func(rev int64) time.Duration) *proto.RecoveryStatus {
	s := &proto.RecoveryStatus{Last: ReadRecovered(v), Backups: describeBackups(v, behind), Losses: readLosses(v)}
	if len(ReadLatestLosses(v)) > 0 {
		s.Last.Complete = false // a backup reports lost writes; ctl.Last shows that a moment later
	}
	groups, _ := recovery.GroupsOf(v)
	if len(groups) == 0 {
		s.Without = withoutJournal(v)
		return s
	}

	s.On, s.Durable, s.Closed, s.Mode = true, recovery.Durable(v), ReasonClosed(v), proto.ModeFast
	if durable.IsModeIn(v, s.Durable) {
		s.Mode = proto.ModeDurable
	}

	s.BehindMS = behind(s.Durable).Milliseconds()
	s.RaiseAbove, s.NewJournals = recovery.RaiseAbove(v), readNewJournals(v)
	if len(groups) > 1 {
		for _, g := range groups {
			s.Groups = append(s.Groups, g)
		}
	}

	addrs := addrsByJournal(v)
	for _, id := range recovery.Union(groups) {
		rev := recovery.SavedBy(v, id)
		s.Journals = append(s.Journals, proto.JournalStatus{
			ID:       id,
			Addr:     addrs[id],
			Rev:      rev,
			BehindMS: behind(rev).Milliseconds(),
		})
	}
	return s
}

// backupFiles matches the reports of backups.
var backupFiles = store.MustCompileGlob(ctl.Backups + "/**")

// maxBackups limits the reports that are read. Further ones are not shown.
const maxBackups = 64

// describeBackups returns the state of the backups that report. behind is as for describeStatus.
func describeBackups(v store.View, behind func(rev int64) time.Duration) (backups []proto.BackupStatus) {
	v.Walk(backupFiles, func(path string, value []byte, _ int64) bool {
		if rev, err := strconv.ParseInt(string(value), 10, 64); err == nil {
			backups = append(backups, proto.BackupStatus{
				Name:     strings.TrimPrefix(path, ctl.Backups+"/"),
				Rev:      rev,
				BehindMS: behind(rev).Milliseconds(),
			})
		}
		return len(backups) < maxBackups
	})
	return backups
}

// maxLossBytes is more than the report of a loss needs. A longer one is ignored.
const maxLossBytes = 16 << 10

// readLosses returns the lost writes that backups report.
func readLosses(v store.View) (losses []proto.Loss) {
	v.Walk(backupFiles, func(path string, value []byte, _ int64) bool {
		var loss proto.Loss
		backup, ok := strings.CutSuffix(path, ctl.LossSuffix)
		if ok && len(value) <= maxLossBytes && json.Unmarshal(value, &loss) == nil && loss.Rev > 0 {
			loss.Backup = backup
			losses = append(losses, loss)
		}
		return len(losses) < maxBackups
	})
	return losses
}

// ReadLatestLosses returns the losses that were reported after the latest recovery. A report that the
// recovered tree already had is about an earlier recovery.
func ReadLatestLosses(v store.View) []proto.Loss {
	last := ReadRecovered(v)
	return slices.DeleteFunc(readLosses(v), func(loss proto.Loss) bool {
		_, reported := v.Get(loss.Backup + ctl.LossSuffix)
		return last == nil || reported <= last.Rev
	})
}

// withoutJournal returns the addresses of the registered nodes that have no journal, if at least one
// other node has a journal. These nodes keep recovery off.
func withoutJournal(v store.View) (addrs []string) {
	some := false
	for id := range registry.Nodes(v) {
		if addr := registry.Addr(v, id); recovery.JournalOf(v, id) != "" {
			some = true
		} else if addr != "" {
			addrs = append(addrs, addr)
		}
	}
	if !some {
		return nil
	}
	slices.Sort(addrs)
	return addrs
}

// addrsByJournal maps the id of each registered node's journal to the node's address.
func addrsByJournal(v store.View) map[string]string {
	addrs := make(map[string]string)
	for id := range registry.Nodes(v) {
		if journal, addr := recovery.JournalOf(v, id), registry.Addr(v, id); journal != "" && addr != ctl.NoAddr {
			addrs[journal] = addr
		}
	}
	return addrs
}

// ReasonClosed returns why a recovered cluster does not serve clients yet, or "".
func ReasonClosed(v store.View) string {
	if recovery.IsServing(v) {
		return ""
	}
	needed := int64(1) // without the founding record, any saved revision is enough
	if recovery.IsRecorded(v) {
		_, needed = v.Get(ctl.Begun)
	}

	groups, _ := recovery.GroupsOf(v)
	addrs := addrsByJournal(v)
	var missing []string
	for _, id := range recovery.Union(groups) {
		if recovery.SavedBy(v, id) < needed {
			missing = append(missing, strings.TrimSpace(addrs[id]+" "+id))
		}
	}

	if len(missing) == 0 {
		return "the members of the recovered cluster are about to serve clients"
	}
	return fmt.Sprintf("the recovered cluster waits until a majority of the journals has it on disk; "+
		"missing: %s; if this takes long, look at their logs",
		strings.Join(missing, ", "))
}

// DescribeRecovery describes how a cluster continues the tree old. replies are those with which
// recovery.Decide decided.
func DescribeRecovery(
	next *recovery.RecoveredCluster,
	old store.View,
	replies []recovery.Reply,
	now time.Time,
) *proto.Recovered {
	state := next.From.State
	r := &proto.Recovered{
		At:      now.UTC().Truncate(time.Millisecond),
		Cluster: state.Cluster,
		Rev:     state.Rev,
		From:    next.From.Addr,
	}
	if !next.From.Time.IsZero() {
		r.Time = next.From.Time.UTC().Truncate(time.Millisecond)
	}

	part := make(map[string]bool)
	for _, reply := range replies {
		if reply.Problem != nil || reply.HasTree || reply.Journal == "" && reply.State.Root == "" || part[reply.ID] {
			continue
		}
		part[reply.ID], part[reply.Journal] = true, true
		source := proto.RecoverSource{Addr: reply.Addr, Journal: reply.Journal}
		if reply.State.Root == state.Root {
			source.Rev = reply.State.Rev
		}
		r.Sources = append(r.Sources, source)
	}
	for _, journal := range slices.Concat(state.Groups...) {
		if !part[journal] && !slices.Contains(r.Missing, journal) {
			r.Missing = append(r.Missing, journal)
		}
	}

	r.Complete = !state.Fast && !next.MayLack
	restored, _ := old.Get(ctl.Restored)
	if origin, _ := old.Get(ctl.Origin); bytes.Equal(origin, restored) { // no recovery has happened since the restore
		r.RestoredRev = ctl.ParseOrigin(restored).Rev // 0 without a restore
		saved, _ := old.Get(ctl.RestoredTime)
		r.RestoredTime, _ = time.Parse(time.RFC3339, string(saved)) // zero if ctl.RestoredTime does not exist
	}

	before := ReadRecovered(old)
	if before == nil {
		return r
	}
	r.EarlierLoss = before.EarlierLoss
	switch {
	case !recovery.IsServing(old): // the previous recovery was interrupted, so its losses carry over
		r.Complete = r.Complete && before.Complete
		r.RestoredRev, r.RestoredTime = before.RestoredRev, before.RestoredTime
	case !before.Complete || before.RestoredRev > 0:
		r.EarlierLoss = before.At
	}
	return r
}

// FormatRecovered returns the content of ctl.Last.
func FormatRecovered(r *proto.Recovered) []byte {
	b, _ := json.Marshal(r) // nil after an error: a year above 9999 is the only cause
	return b
}

// ReadRecovered returns the latest recovery in the history of a cluster, or nil.
func ReadRecovered(v store.View) *proto.Recovered {
	text, _ := v.Get(ctl.Last)
	r := new(proto.Recovered)
	if len(text) == 0 || json.Unmarshal(text, r) != nil {
		return nil
	}
	return r
}

// logRecovered logs a recovery.
func logRecovered(log *slog.Logger, r *proto.Recovered) {
	var sources []string
	for _, s := range r.Sources {
		sources = append(sources, s.Addr)
	}

	args := []any{"rev", r.Rev, "from", r.From, "sources", strings.Join(sources, ",")}
	if !r.Time.IsZero() {
		args = append(args, "time", r.Time.Format(time.RFC3339))
	}
	if len(r.Missing) > 0 {
		args = append(args, "missing_journals", strings.Join(r.Missing, ","))
	}
	if !r.RestoredTime.IsZero() {
		args = append(args, "restored_time", r.RestoredTime.Format(time.RFC3339))
	}
	if !r.EarlierLoss.IsZero() {
		args = append(args, "earlier_loss", r.EarlierLoss.Format(time.RFC3339))
	}
	if r.RestoredRev > 0 {
		log.Warn("the cluster continues with restored data: later writes of the old cluster are missing",
			append(args, "restored_rev", r.RestoredRev)...)
		return
	}
	if r.Complete {
		log.Info("the cluster was recovered, with all writes of the durable mode", args...)
		return
	}
	log.Warn("the cluster was recovered: changes after this revision are missing, if there were any", args...)
}

// readNewJournals maps each journal that is listed in ctl.NewJournals to its node's address, or returns
// nil. Only journals of registered nodes count, so an entry disappears when its node returns with the
// old disk, or is removed.
func readNewJournals(v store.View) (addrs map[string]string) {
	for journal, addr := range addrsByJournal(v) {
		if _, rev := v.Get(ctl.NewJournalFile(journal)); rev <= 0 {
			continue
		}
		if addrs == nil {
			addrs = make(map[string]string)
		}
		addrs[journal] = addr
	}
	return addrs
}
