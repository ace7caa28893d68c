package past

import (
	"bytes"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// LogQuery selects changes, in the same way for the history, a journal and a backup.
type LogQuery struct {
	Path string `json:"path"` // a glob, or a path, which includes the files below it
	proto.LogFilter
}

// Selector returns a function that returns the entry for a change, and whether the query selects
// it. at is the time for a change that has none, and may be zero. A selected entry shares no
// memory with the change.
func (q LogQuery) Selector() (func(ev store.Event, at time.Time) (proto.LogEntry, bool), error) {
	g, err := store.CompileGlob(q.Path)
	if err != nil {
		return nil, err
	}
	below := strings.TrimSuffix(q.Path, "/") + "/"

	return func(ev store.Event, at time.Time) (proto.LogEntry, bool) {
		if !g.Match(ev.Path) && !strings.HasPrefix(ev.Path, below) || q.Clients && !ctl.IsClientsFile(ev.Path) {
			return proto.LogEntry{}, false
		}
		from := origin.Of(ev.Fields)
		e := proto.LogEntry{Rev: ev.Seqn, Time: from.Time, Op: "set", Path: ev.Path, Len: len(ev.Value), By: from.Author}
		if ev.Del {
			e.Op, e.Len = "del", 0
		}
		if e.Time.IsZero() {
			e.Time = at.UTC()
		}
		if !q.hasRev(e.Rev) || !q.hasTime(e.Time) || !q.hasAuthor(e.By) {
			return e, false
		}

		e.Path = strings.Clone(e.Path)
		if q.Detail > 0 {
			value := ev.Value[:min(e.Len, q.Detail, proto.MaxLogDetail)]
			e.Detail = &proto.LogDetail{Value: bytes.Clone(value), Fields: bytes.Clone(ev.Fields)}
		}
		return e, true
	}, nil
}

// prefixGlob returns a glob that matches at least the selected paths, and is quick to test. A search of
// the history then need not build an event for each other change.
func (q LogQuery) prefixGlob() store.Glob {
	prefix := q.Path
	if wildcard := strings.IndexAny(prefix, "*?"); wildcard >= 0 {
		prefix = prefix[:wildcard]
	}
	g, err := store.CompileGlob(prefix + "**")
	if err != nil { // The glob is too long.
		return allFiles
	}
	return g
}

func (q LogQuery) hasRev(rev int64) bool { return q.From <= rev && (q.To == 0 || rev <= q.To) }

func (q LogQuery) hasTime(t time.Time) bool {
	return !t.Before(q.Since) && (q.Until.IsZero() || !t.IsZero() && !t.After(q.Until))
}

func (q LogQuery) hasAuthor(author string) bool {
	name, addr, _ := strings.Cut(author, "@")
	return q.User == "" || q.User == author || q.User == name || q.User == addr
}
