package web

import (
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// exportedFile is a line of doozer export.
type exportedFile struct {
	Path    string `json:"path"` // relative to the directory
	Rev     int64  `json:"rev"`
	Event   string `json:"event,omitempty"` // "set" and the TTL, for a file that has a TTL
	Session string `json:"session,omitempty"`
	wholeValue
}

// serveExport serves the files below a directory at one revision, as doozer import reads them.
func (rq *request) serveExport() error {
	dir, q := rq.parsePath("at", "local")
	view := func() (visible.View, error) { return rq.viewOfPath(q, dir) }
	v, err := view()
	if err == nil { // An export always takes a turn, because its reads can need the journal.
		v, err = rq.turnWithView(v, max(rq.weighTree(v, ofExport, dir), workBytes), view)
	}
	if err != nil {
		return err
	}
	files, err := undo.ReadTree(rq.ctx, &undoSource{rq: rq}, dir, v.Applied())
	switch {
	case err != nil:
		return err
	case files[dir].Exists():
		return store.ErrNotDir
	case len(files) == 0:
		return store.ErrNoEnt
	}

	// In HTTP/1.0, a client can detect a truncated download only by Content-Length. A first pass computes
	// the length, without keeping the output in memory.
	sorted := sortByPath(files)
	var length byteCounter
	if err := writeExport(&length, dir, sorted); err != nil {
		return err
	}
	// The values are those of the view, which the request still keeps. A line is in memory with its value's copy.
	rq.turn.built(len(sorted)*int(unsafe.Sizeof(fileAtPath{})) + 3*length.longest)
	rq.w.Header().Set("Content-Length", strconv.FormatInt(length.total, 10))
	rq.w.Header().Set("Content-Type", "application/octet-stream") // so that a browser neither shows nor runs it
	// After an error, Content-Length shows the client that bytes are missing.
	_ = writeExport(&pacedWriter{ResponseWriter: rq.w}, dir, sorted)
	return nil
}

// byteCounter counts the bytes that are written to it.
type byteCounter struct {
	total   int64
	longest int // the bytes of the longest write
}

// Write implements io.Writer.
func (n *byteCounter) Write(p []byte) (int, error) {
	n.total, n.longest = n.total+int64(len(p)), max(n.longest, len(p))
	return len(p), nil
}

// fileAtPath is one element of an undo.Tree.
type fileAtPath struct {
	path string
	undo.File
}

// sortByPath returns the files in the order of an export. In a large tree, a pass over this list is quicker
// than a lookup of each path.
func sortByPath(files undo.Tree) []fileAtPath {
	sorted := make([]fileAtPath, 0, len(files))
	for path, f := range files {
		sorted = append(sorted, fileAtPath{path, f})
	}
	slices.SortFunc(sorted, func(a, b fileAtPath) int { return journal.ComparePaths(a.path, b.path) })
	return sorted
}

func writeExport(w io.Writer, dir string, files []fileAtPath) error {
	lines := json.NewEncoder(w)
	lines.SetEscapeHTML(false)
	for _, f := range files {
		relative := strings.TrimPrefix(f.path, strings.TrimSuffix(dir, "/"))
		line := exportedFile{Path: relative, Rev: f.Rev, wholeValue: newWholeValue(f.Value), Session: f.Session}
		if f.Lifetime > 0 {
			line.Event = "set " + string(ctl.FormatLifetime(f.Lifetime))
		}
		if err := lines.Encode(line); err != nil {
			return err
		}
	}
	return nil
}
