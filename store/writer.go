package store

import (
	"fmt"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/work"
)

// writer builds the next state, for Apply, Fork or a Replayer. Only one goroutine uses it.
type writer struct {
	tree     tree
	hist     history
	outcomes outcomes
	ids      *pathIDs
	cfg      Config
	headroom headroom // how far the history may exceed the limits in cfg
	link     []byte   // a buffer that deleteLink reuses for the path of a link

	counted [2]dirCount // the directories that were counted last, such as those of a file and of its link
}

// dirCount remembers how many entries a directory had. Each removal from it takes a history entry. So
// the directory has more than one entry while hist.next < crowdedUntil.
type dirCount struct {
	dir          string
	crowdedUntil int64
}

// applyMutation applies a decoded mutation as revision seqn, and returns its result. A failure is
// written to /ctl/err, if that can be a file.
func (w *writer) applyMutation(seqn int64, d decoded) error {
	err := d.err
	switch {
	case d.format > 0 && d.format > w.tree.format:
		err = ErrBadMutation // fail exactly as nodes that do not know the format do
	case err != nil:
	case d.steps != nil:
		err = w.applyTxn(seqn, d.steps)
	case d.op.rec != nil && w.renewalIn([]op{d.op}) != nil:
		if err = w.checkStep(&d.op); err == nil {
			w.applyRenewal(seqn, d.op.rec)
		}
	case d.op.rec != nil:
		if err = w.applyOp(seqn, d.op); err == nil {
			w.cascade(seqn, d.op)
		}
	}

	if err != nil {
		report := op{makeRecord(kindSet, ctl.Err, nil, []byte(err.Error())), ctl.Err, Clobber}
		// If a client turned /ctl into a file, or /ctl/err into a directory, the
		// failure cannot be stored. The caller still gets the result.
		_ = w.applyOp(seqn, report)
	}
	return err
}

// applyOp sets or deletes a file. It creates the parent directories that are missing, and removes
// those that become empty. The history entries of the directories come first, so the last entry of a
// revision always belongs to a file.
func (w *writer) applyOp(seqn int64, o op) error {
	rev, dirs, err := w.checkOp(&o)
	if err != nil {
		return err
	}

	dirKind := kindDir
	if o.rec.kind() == kindDel {
		if rev == Missing {
			return nil
		}
		dirs, dirKind = w.lastDirs(o.path), kindGone
	}

	for _, dir := range dirs {
		w.putVersion(dir, newVersion(seqn, makeRecord(dirKind, dir, nil, nil)))
	}
	w.putVersion(o.path, newVersion(seqn, o.rec))
	return nil
}

// checkOp returns an error if a set or deletion cannot be applied to the current tree. Otherwise it
// returns the revision of the file, and the directories that a set has to create.
func (w *writer) checkOp(o *op) (rev int64, missing []string, err error) {
	rev, err = w.revOf(o.path)
	if err == nil && rev == Missing && o.rec.kind() == kindSet {
		missing, err = w.missingDirs(o.path)
	}
	if err == nil && o.rev != Clobber && rev > o.rev {
		err = ErrRevMismatch
	}
	return rev, missing, err
}

// revOf returns the revision of the file at path, or Missing.
func (w *writer) revOf(path string) (int64, error) {
	switch v := w.tree.newestVersion(path); {
	case path == "/" || v.isDir():
		return 0, ErrIsDir
	case v.isFile():
		return v.seqn, nil
	}
	return Missing, nil
}

// missingDirs returns the missing parent directories of path.
func (w *writer) missingDirs(path string) (missing []string, err error) {
	for dir := parentDir(path); dir != "/"; dir = parentDir(dir) {
		v := w.tree.newestVersion(dir)
		if v.isFile() {
			return nil, ErrNotDir
		}
		if v.isDir() {
			break
		}
		missing = append(missing, dir)
	}
	return missing, nil
}

// lastDirs returns the ancestor directories that become empty if path is deleted, the deepest first. It
// never includes the root.
func (w *writer) lastDirs(path string) (last []string) {
	for dir := parentDir(path); dir != "/"; dir = parentDir(dir) {
		if w.hasSeveralEntries(dir) {
			break
		}
		last = append(last, dir)
	}
	return last
}

// hasSeveralEntries reports whether a directory has more than one entry. A series of deletions in a large
// directory counts its entries only once.
func (w *writer) hasSeveralEntries(dir string) bool {
	for _, c := range w.counted {
		if w.hist.next < c.crowdedUntil && c.dir == dir {
			return true
		}
	}
	_, _, n := w.tree.entryRange(dir)
	if n > 1 {
		w.counted = [2]dirCount{{dir, w.hist.next + int64(n) - 1}, w.counted[0]}
	}
	return n > 1
}

// putVersion makes v the newest version of a path. It adds v to the history first and to the tree
// second. Readers may find v in the tree before the state is published, and then need the version
// that it replaced.
func (w *writer) putVersion(path string, v *version) {
	work.Count(work.Visit + work.Bytes(len(path)))
	w.renewEpoch()
	id, old := w.tree.pathID(path, v, w.ids)
	switch v.kind() {
	case kindSet:
		if w.tree.format > 0 {
			v.follow(old)
		}
	case kindDir, kindGone:
		v.created = old.lastAsFile()
	}
	if path == ctl.Format {
		w.tree.format = formatIn(v)
	}
	w.hist.add(v, old)
	w.tree.setVersion(path, id, old, v)
}

// trimHistory drops the oldest changes until the limits are met. It drops no entry from keep on.
func (w *writer) trimHistory(keep int64) {
	h := &w.hist
	for h.first < keep && (h.events > w.cfg.History || h.bytes > w.cfg.HistoryBytes) && !w.headroom.keepsOldest(h, w.cfg) {
		h.dropOldest()
	}
	h.dropOldGaps()
	if h.tidied < h.first {
		w.removeTombstones(h.next - keep + max(minTidied, (h.first-h.tidied)/128))
		h.freeChunks()
	}
}

// minTidied spreads the removal of tombstones over several calls of Apply. Each call processes one
// dropped history entry for each entry that it adds, and at least minTidied more. The deletion of a range
// can have a million changes, which leave the history together. Reads would wait if one Apply removed
// all their tombstones.
const minTidied = 256

// removeTombstones removes the tombstones of the next n dropped entries from the tree.
func (w *writer) removeTombstones(n int64) {
	h := &w.hist
	for end := min(h.first, h.tidied+n); h.tidied < end; h.tidied++ {
		if s := h.entry(h.tidied); s.dead {
			w.tree.removeTombstone(s.cur, w.ids)
		}
	}
}

// applyTxn applies all steps of a transaction as revision seqn, or none.
func (w *writer) applyTxn(seqn int64, steps []op) error {
	for i := range steps {
		if err := w.checkStep(&steps[i]); err != nil {
			return &StepError{i, err}
		}
	}

	if set := w.renewalIn(steps); set != nil {
		w.applyRenewal(seqn, set)
		return nil
	}

	var deleted []string // the directories in which ranges were deleted
	for i := range steps {
		deleted = append(deleted, w.applyStep(seqn, steps[i])...)
	}

	for i := range steps {
		w.cascade(seqn, steps[i])
	}

	for _, dir := range deleted {
		w.markDeletion(seqn, dir)
	}
	return nil
}

// checkStep returns an error if a step cannot be applied to the current tree.
func (w *writer) checkStep(o *op) error {
	switch o.rec.kind() {
	case kindSet, kindDel:
		_, _, err := w.checkOp(o)
		return err
	case kindCheck:
		rev, err := w.revOf(o.path)
		if err == nil && o.rev != rev && (o.rev != Clobber || rev == Missing) {
			return ErrRevMismatch
		}
		return err
	case kindCompare:
		if _, err := w.revOf(o.path); err != nil {
			return err
		}
	}

	if s, _ := o.toStep(); !s.holds(w.newest()) {
		return ErrRevMismatch
	}
	return nil
}

// applyStep applies a step that checkStep accepted. Earlier steps cannot invalidate it: checkApart
// keeps their paths apart, and no step turns a directory into a file. If the path of a deletion was
// missing, an earlier step may have created a directory there. The deletion leaves it alone.
// applyStep returns the directories in which it deleted a range.
func (w *writer) applyStep(seqn int64, o op) (deleted []string) {
	switch kind := o.rec.kind(); {
	case kind == kindDelRange:
		s, _ := o.toStep()
		return w.deleteRange(seqn, s.Range(), s.Fields)
	case kind >= kindCheck, kind == kindDel && !w.tree.newestVersion(o.path).isFile():
		return nil
	}
	o.rev = Clobber
	if err := w.applyOp(seqn, o); err != nil {
		panic(fmt.Sprintf("store: half a transaction: %s at %d: %v", o.path, seqn, err))
	}
	return nil
}

// batch holds the decoded mutations of one Apply. Its memory is reused.
type batch struct {
	ops     []decoded
	lookups []lookup
}

// lookup holds what batch.warmCaches has prefetched for one path.
type lookup struct {
	id   uint32
	v    *version
	kind byte
}

// maxBatch is the largest batch, in mutations, whose memory is reused.
const maxBatch = 4096

// warmCaches loads the data of the whole batch into the processor's caches: first the cached id of
// each path, then each version, then each record. The loads of one step are independent, so the
// memory serves several at once. Applying one mutation after the other would wait for each load.
func (b *batch) warmCaches(t *tree) {
	if len(b.ops) < 2 {
		return
	}
	for i := range b.ops {
		b.lookups = append(b.lookups, lookup{id: t.cache.guessID(b.ops[i].op.path)})
	}
	for i := range b.lookups {
		b.lookups[i].v = t.versions.get(b.lookups[i].id)
	}
	for i := range b.lookups {
		b.lookups[i].kind = b.lookups[i].v.kind()
	}
}

// reset drops the mutations, so that the garbage collector can free them.
func (b *batch) reset() {
	if len(b.ops) > maxBatch {
		*b = batch{}
		return
	}
	clear(b.ops)
	clear(b.lookups)
	b.ops, b.lookups = b.ops[:0], b.lookups[:0]
}
