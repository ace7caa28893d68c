package recoveryreport

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// DescribeSuccessor describes how a cluster continues. replies are those with which recovery.Decide decided.
func DescribeSuccessor(next *recovery.Successor, replies []recovery.Reply, now time.Time) *proto.Recovered {
	state := next.From.State
	r := &proto.Recovered{At: now.UTC().Truncate(time.Millisecond), Cluster: state.Cluster, Rev: state.Rev, From: next.From.Addr}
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
	for _, journal := range slices.Concat(state.Sets...) {
		if !part[journal] && !slices.Contains(r.Missing, journal) {
			r.Missing = append(r.Missing, journal)
		}
	}
	return r
}

// FormatRecovered returns the content of ctl.Last.
func FormatRecovered(r *proto.Recovered) []byte {
	b, err := json.Marshal(r)
	if err != nil {
		return nil // a year above 9999 is the only cause
	}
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

// LogRecovered logs a recovery.
func LogRecovered(log *slog.Logger, r *proto.Recovered) {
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
	log.Warn("the cluster was recovered: changes after this revision are missing, if there were any", args...)
}
