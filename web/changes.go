package web

import (
	"cmp"
	"slices"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/origin"
	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// maxScan is how many changes are examined for one answer, whether they match or not: some 10 ms of
// work.
const maxScan = 50_000

// changed is a part of the log, as JSON.
type changed struct {
	Rev     int64  `json:"rev"`            // the revision that this node had applied
	Changes []file `json:"changes"`        // newest first
	Next    int64  `json:"next,omitempty"` // changes below this revision were not examined; 0 if there are none
	Floor   int64  `json:"floor"`          // the lowest revision whose changes are kept
}

// serveChanges serves the log of changes, newest first.
func (rq *request) serveChanges() error {
	q := rq.parseQuery("glob", "except", "before", "local", "limit", "clients")
	glob, except, before, limit := q.glob(), q.except(), q.number("before"), q.limit(maxChanges)
	ofClients := q.flag("clients")
	v, err := rq.viewOfGlob(q, glob)
	if err != nil {
		return err
	}

	now, before := rq.cfg.Store.View(), cmp.Or(before, v.Applied()+1)
	var log store.Log
	if ofClients {
		log = trimClientsLog(now, glob, except, clientsLog(v, glob, except, before, limit))
	} else {
		log = api.TrimLog(now, glob, except, v.Log(glob, except, before, limit, maxScan))
	}

	answer := changed{Rev: v.Applied(), Changes: make([]file, len(log.Events)), Next: log.Next, Floor: log.First}
	for i, ev := range log.Events {
		answer.Changes[i] = newChange(ev)
		answer.Changes[i].addTime(now)
		answer.Changes[i].Command = commandOf(ev)
	}
	return rq.send(answer)
}

// command is an import or an undo that takes several revisions. Its changes have the same author
// and the same Begun.
type command struct {
	Kind  string `json:"kind"`  // import or undo
	Begun int64  `json:"begun"` // the revision before its first write
}

// commandOf returns the command that a change belongs to, or nil.
func commandOf(ev store.Event) *command {
	switch m := undo.MarkIn(ev.Fields, ev.Seqn); {
	case m.IsUndo:
		return &command{"undo", m.Begun}
	case m.Begun > 0:
		return &command{"import", m.Begun}
	}
	return nil
}

func newChange(ev store.Event) file {
	f := file{Path: ev.Path, Rev: ev.Seqn, Del: true}
	if !ev.Del {
		f = newFile(ev.Path, ev.Value, ev.Rev)
	}
	f.JSON = origin.ToJSON(ev.Fields)
	return f
}

// scanBatch is how many changes clientsLog holds in memory before it filters them.
const scanBatch = 1000

// clientsLog is sight.View.Log for the files of clients. It examines up to maxScan changes.
func clientsLog(v sight.View, g, except store.Glob, before int64, limit int) (log store.Log) {
	for range maxScan / scanBatch {
		part := v.Log(g, except, before, scanBatch, scanBatch)
		log.First, log.Next, before = part.First, part.Next, part.Next
		for _, ev := range part.Events {
			if n := len(log.Events); n >= limit && ev.Seqn != log.Events[n-1].Seqn {
				log.Next = log.Events[n-1].Seqn
				return log
			}
			if ctl.IsClientsFile(ev.Path) {
				log.Events = append(log.Events, ev)
			}
		}
		if part.Next == 0 {
			break
		}
	}
	return log
}

// trimClientsLog is api.TrimLog for a result of clientsLog. After a recovery that has lost nothing,
// it keeps the earlier changes of all files but the status files, as a watch of them would.
func trimClientsLog(now store.View, g, except store.Glob, log store.Log) store.Log {
	firstOfStatus := api.TrimLog(now, g, except, store.Log{}).First
	log.Events = slices.DeleteFunc(log.Events, func(ev store.Event) bool {
		return ev.Seqn < firstOfStatus && ctl.IsStatusPath(ev.Path)
	})
	return api.TrimLog(now, g, store.MustCompileGlob(ctl.Dir+"/**"), log)
}
