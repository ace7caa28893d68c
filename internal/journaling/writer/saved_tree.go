package writer

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// savedTree describes the newest tree of a journal, as far as that can be read.
type savedTree struct {
	cluster lineage.Cluster
	line    lineage.Line
	rev     int64
	durable int64  // the revision up to which the tree's cluster is known to be durable
	written int64  // the revision of the last client write known to be durable, or 0
	digest  string // the content of ctl.Digest: identifies the data of a restore that only wrote a journal
	isWhole bool   // The journal has the complete tree.
	isNone  bool   // The journal has never had a tree.
}

// describeTree describes the files of a revision. written is the revision of a change outside of
// /ctl that the files may not show, such as a deletion.
//
// In the durable mode a backup gets only durable writes. A user with rules may see neither the mode
// nor the reports of the journals, so its backup assumes that mode.
func describeTree(all iter.Seq[store.File], rev, written int64) savedTree {
	files := make(map[string]store.File)
	for f := range all {
		if ctl.Contains(f.Path) {
			files[f.Path] = f
		} else {
			written = max(written, f.Rev)
		}
	}
	get := func(path string) ([]byte, int64) { return files[path].Value, files[path].Rev }

	t := savedTree{cluster: lineage.Parse(get), line: lineage.ParseLine(get), rev: rev}
	t.digest = string(files[ctl.Digest].Value)
	if files[ctl.Journals].Rev > 0 && strings.TrimSpace(string(files[ctl.Durable].Value)) != ctl.DurableOn {
		written = 0
	}
	t.written = written
	if t.cluster.Serves {
		t.durable = max(1, written, lineage.ReportedDurable(get))
	}
	return t
}

func (t savedTree) place() lineage.Place { return t.cluster.Place(t.rev) }

func (t savedTree) isDamaged() bool { return !t.isWhole && !t.isNone }

// yieldsTo reports whether a member's journal with this tree may follow the given cluster, even if the
// journal's files have later revisions. The node has based its choice of that cluster on the same tree.
func (t savedTree) yieldsTo(next lineage.Cluster) bool {
	return t.isNone || t.isWhole && next.Continues(t.place())
}

// isCoveredBy reports whether the given cluster begins after this tree's revision, and has every change
// of the tree that is known to be durable.
func (t savedTree) isCoveredBy(next nodeCluster) bool {
	own := nodeCluster{t.cluster, t.line}.tip()
	own.Durable = t.durable
	return t.isNone || next.Began > t.rev && own.CoverageBy(next.tip()) == lineage.Covered
}

// treeOnDisk loads the newest tree of a journal, and caches its description until the journal changes.
type treeOnDisk struct {
	storage journal.Disk
	dir     string
	backup  bool // true for a backup, whose last write outside /ctl is looked up for savedTree.durable

	mu    wait.Mutex // held while the journal is read
	stamp string     // identifies the state of the journal's files at the last load
	tree  savedTree
}

func (d *treeOnDisk) load() savedTree {
	d.mu.Lock()
	defer d.mu.Unlock()
	stamp, _ := d.storage.Stamp(d.dir) // LoadLatest meets any error again.
	if stamp != "" && stamp == d.stamp {
		return d.tree
	}

	latest, err := d.storage.LoadLatest(d.dir)
	if errors.Is(err, journal.ErrLost) {
		return d.salvage()
	}
	if err != nil {
		return savedTree{isNone: errors.Is(err, journal.ErrNoSnapshot)}
	}
	d.stamp, d.tree = stamp, describeTree(latest.Files(), latest.Head.Rev, d.lastWrite(latest.Head.Rev))
	d.tree.isWhole = true
	return d.tree
}

// salvage describes the readable part of a damaged journal.
func (d *treeOnDisk) salvage() savedTree {
	s, err := d.storage.SalvageLatest(d.dir)
	if err != nil {
		return savedTree{}
	}
	return describeTree(maps.Values(s.Files), s.Head.Rev, d.lastWrite(s.Head.Rev))
}

// lastWrite returns the revision of a backup's last change outside of /ctl, at most end. It reads only
// the changes after the newest snapshot, and returns 0 if there is none among them. If it finds no
// snapshot, it returns end. For a member's journal it returns 0.
func (d *treeOnDisk) lastWrite(end int64) (rev int64) {
	if !d.backup {
		return 0
	}
	a, err := d.storage.Read(d.dir)
	if err != nil || len(a.Snapshots) == 0 {
		return end
	}
	for r, err := range a.Records(a.Snapshots[len(a.Snapshots)-1].Rev+1, end) {
		if err == nil && slices.ContainsFunc(r.Changes, isOutsideCtl) {
			rev = r.Rev
		}
	}
	return rev
}
