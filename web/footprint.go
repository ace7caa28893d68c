package web

import (
	"math"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/store"
)

// This file estimates the peak memory of reads in constant time. BenchmarkFootprints compares the estimates with
// the heap.

// footprint describes the peak memory of a read as a function of its files.
type footprint struct {
	perFile int // the bytes for each file, in addition to those for its path and value
	perByte int // the bytes for each byte of paths and values

	preview   int // how many bytes of each value the read uses; 0 means all
	mostFiles int // the most files that are in memory at once; 0 means all
	mostBytes int // the most bytes of paths and values that are in memory at once; 0 means all
}

// mostOfPage is the most bytes of paths and whole values in an answer that ends at maxAnswer.
const mostOfPage = maxAnswer + store.MaxValue

// The footprints of the routes.
var (
	ofValues    = footprint{perFile: 600, perByte: 2, mostBytes: mostOfPage}
	ofPreviews  = footprint{perFile: 1200, perByte: 3, preview: previewLen, mostBytes: maxAnswer}
	ofSearch    = footprint{perFile: 1500, perByte: 2, mostFiles: maxMatches, mostBytes: store.MaxValue}
	ofQueue     = footprint{perFile: 350, perByte: 3, mostBytes: mostOfPage}
	ofExport    = footprint{perFile: 600, perByte: 3, mostFiles: maxPlanned, mostBytes: store.MaxValue}
	ofPlan      = footprint{perFile: 1200, perByte: 4, mostFiles: maxPlanned, mostBytes: mostOfPage}
	ofServices  = footprint{perFile: 1400, perByte: 8}
	ofInstances = footprint{perFile: 400, perByte: 8}
	ofTargets   = footprint{perFile: 120, perByte: 4}
	ofSessions  = footprint{perFile: 700, perByte: 4, preview: maxListedText}
	ofCount     = footprint{} // a read that only passes over its files
)

const (
	dirEntryBytes = 300  // the peak memory for an entry of a directory, without its name
	changeBytes   = 1500 // the peak memory for a change in an answer
	eventBytes    = 500  // the peak memory for a change that is only compared, or is encoded at once

	// workBytes is the reservation of a read whose work grows with the data, although its memory hardly does.
	workBytes = 2 * smallRead
)

// sampleSteps is how many files and deleted entries an estimate looks at: some 20 µs of work.
const sampleSteps = 512

// bytesFor returns the memory for some files, whose paths and values have some bytes in total.
func (f footprint) bytesFor(files int, bytes int64) int {
	if f.mostFiles > 0 {
		files = min(files, f.mostFiles)
	}
	if f.mostBytes > 0 {
		bytes = min(bytes, int64(f.mostBytes))
	}
	const most = math.MaxInt / 8 // so that the sum of a few estimates fits into an int
	return int(min(int64(f.perFile)*int64(files)+int64(f.perByte)*bytes, most))
}

// weigh returns the peak memory of a read of the first limit files that s selects, or of all if limit is 0. For few
// files it is exact. For many, it assumes that all files in the glob's directory match, and are as large as f
// allows, or else as the first ones.
func (rq *request) weigh(v visible.View, f footprint, s store.Search, limit int) int {
	files, bytes := 0, int64(0)
	isComplete := v.Sample(sampleSteps, func(v visible.View) {
		v.Search(s, func(one *store.File) bool {
			size := len(one.Value)
			if f.preview > 0 {
				size = min(size, f.preview)
			}
			files, bytes = files+1, bytes+int64(len(one.Path)+size)
			return limit == 0 || files <= limit
		})
	})
	if isComplete {
		return f.bytesFor(files, bytes)
	}

	all := max(files+1, rq.cfg.Store.Sizes().Files) // for a state from the journal
	if state, err := rq.cfg.Store.At(v.Applied()); err == nil {
		all = api.FilesBelow(state, s.Glob.Dir())
	}
	if all == files { // The other steps have passed deleted entries, as in the queue of a busy lock.
		return f.bytesFor(files, bytes)
	}
	if limit > 0 {
		all = min(all, limit)
	}
	if bytes = bytes / int64(max(files, 1)) * int64(all); f.mostBytes > 0 {
		bytes = int64(f.mostBytes)
	}
	return max(f.bytesFor(all, bytes), workBytes)
}

// weighGlobs returns the peak memory of a read of all files that match some globs. An invalid glob matches nothing.
func (rq *request) weighGlobs(v visible.View, f footprint, globs ...string) (bytes int) {
	for _, text := range globs {
		if g, err := store.CompileGlob(text); err == nil {
			bytes += rq.weigh(v, f, store.Search{Glob: g}, 0)
		}
	}
	return bytes
}

// weighTree returns the peak memory of a read of the file or the directory at a valid path.
func (rq *request) weighTree(v visible.View, f footprint, path string) int {
	g, _ := store.CompileGlob(path) // Each path is a glob.
	return rq.weighGlobs(v, f, path, g.OnlyBelow().String())
}

// weighDir returns the peak memory of a list of at most limit entries, which follow the name after.
func weighDir(v visible.View, dir, after string, limit int) (bytes int) {
	entries := 0
	isComplete := v.Sample(sampleSteps, func(v visible.View) {
		names, err := v.EntriesAfter(dir, after)
		if err != nil {
			return
		}
		for name := range names {
			if entries, bytes = entries+1, bytes+dirEntryBytes+len(name); entries > limit {
				return
			}
		}
	})
	if isComplete {
		return bytes
	}
	return limit*dirEntryBytes + maxAnswer
}

// weighServices returns the peak memory of the list of the instances below dir.
func (rq *request) weighServices(v visible.View, dir string) int {
	var globs []string
	for _, top := range services.RecordDirs() {
		globs = append(globs, top+dir+"/**")
	}
	return rq.weighGlobs(v, ofServices, globs...)
}

// weighSessions returns the peak memory of a sessionSnapshot, and of a list from it.
func (rq *request) weighSessions(v visible.View) int {
	return rq.weighGlobs(v, ofSessions, ctl.Sessions+"/*", ctl.Links+"/**")
}

// weighUndo returns the peak memory of the plan for an undo. Its files exist now, or have a change in the history.
// If the undo can need the journal, their number is unknown.
func (rq *request) weighUndo(q planQuery) int {
	now := rq.cfg.Store.View()
	g, _ := store.CompileGlob(q.path) // Each path is a glob.
	present, changes := rq.weighTree(rq.visible(now), ofPlan, q.path), rq.cfg.Store.Sizes().Changes
	if events, ok := now.FewChanges(g.AndBelow(), now.Applied()+1); ok {
		changes = len(events)
	}
	goal := max(q.to, q.change)
	if rq.cfg.Past.HasJournal() && (present+changes == 0 || 0 < goal && goal <= rq.cfg.Store.FirstKept()) {
		changes = maxPlanned
	}
	return max(present, ofPlan.bytesFor(changes, mostOfPage))
}
