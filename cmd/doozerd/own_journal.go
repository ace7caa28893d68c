package main

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sys/unix"

	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto"
)

// journalStatus is the part of a journal's status file that a node shows. doozer-backup writes it
// each second.
type journalStatus struct {
	Durable    int64             `json:"durable_rev"`
	LagSeconds float64           `json:"lag_seconds"`
	Version    string            `json:"version"`
	Errors     map[string]string `json:"errors"`
	Updated    time.Time         `json:"updated"`
}

// staleStatus is the age from which on a status says that the journal is not written.
const staleStatus = 10 * time.Second

// ownJournal knows the state of the journal in a folder, whichever program writes it. Only follow
// reads the disk, so a node stays alive when the disk of its journal hangs.
type ownJournal struct {
	dir     string
	latest  atomic.Pointer[journalReading]
	failure atomic.Value // a string: why the program that this one has started does not write the journal; "": it does
}

// journalReading is the state of a journal at a time.
type journalReading struct {
	at    time.Time
	state proto.OwnJournal
}

// setFailure notes why the journal is not written, or "".
func (j *ownJournal) setFailure(why string) { j.failure.Store(why) }

func (j *ownJournal) reason() string {
	why, _ := j.failure.Load().(string)
	return why
}

// explainWait adds why the journal is not written to what a node waits for. j is nil for a node
// without a journal.
func (j *ownJournal) explainWait(whom string) string {
	if j == nil || j.reason() == "" {
		return whom
	}
	return whom + "; the journal of this node fails: " + j.reason()
}

// follow reads the state each second until ctx ends. It can hang longer than that.
func (j *ownJournal) follow(ctx context.Context) {
	for more := true; more; more = wait.Sleep(ctx, time.Second) {
		j.latest.Store(&journalReading{time.Now(), readOwnJournal(j.dir)})
	}
}

// state returns the latest state at once.
func (j *ownJournal) state() *proto.OwnJournal {
	last := j.latest.Load()
	if last == nil {
		return &proto.OwnJournal{Problem: "its state is not known yet"}
	}
	s := last.state
	if time.Since(last.at) >= staleStatus {
		s.Problem = "its disk does not answer"
	} else if s.Problem != "" { // the program may be unable to write the reason to the disk
		s.Problem = cmp.Or(j.reason(), s.Problem)
	}
	return &s
}

// readOwnJournal reads the state of the journal in a folder.
func readOwnJournal(dir string) proto.OwnJournal {
	var s journalStatus
	text, err := os.ReadFile(filepath.Join(dir, "status.json"))
	if err != nil || json.Unmarshal(text, &s) != nil {
		s = journalStatus{}
	}

	j := proto.OwnJournal{Rev: s.Durable, BehindMS: int64(s.LagSeconds * 1000), Version: s.Version}
	switch {
	case len(s.Errors) > 0:
		j.Problem = strings.Join(slices.Sorted(maps.Values(s.Errors)), "; ")
	case s.Updated.IsZero():
		j.Problem = "it has not begun"
	case time.Since(s.Updated) >= staleStatus:
		j.Problem = "the last sign of its program was at " + s.Updated.UTC().Format(time.DateTime) + " UTC"
	}

	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) == nil {
		j.Free = int64(fs.Bavail) * int64(fs.Bsize)
	}
	return j
}

// journalMetrics returns the metrics of the journal next to this node.
func journalMetrics(state func() *proto.OwnJournal) []prometheus.Collector {
	gauge := func(name, help string, of func() float64) prometheus.Collector {
		return prometheus.NewGaugeFunc(prometheus.GaugeOpts{Namespace: "doozerd_own_journal", Name: name, Help: help},
			of)
	}
	return []prometheus.Collector{
		gauge("working", "1 if this node's journal is written without an error, 0 if not.", func() float64 {
			if state().Problem == "" {
				return 1
			}
			return 0
		}),
		gauge("revision", "The revision up to which this node's journal has everything on disk.",
			func() float64 { return float64(state().Rev) }),
		gauge("free_bytes", "Free space on the disk of this node's journal.", func() float64 {
			return float64(state().Free)
		}),
	}
}
