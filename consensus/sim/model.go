package sim

import (
	"hash/maphash"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// model is the reference model of the store: the tree that follows from the log, in a map. It does
// not keep a copy for each revision, only a sum.
type model struct {
	seed  maphash.Seed
	files map[string]file
	rev   int64  // the seqn of the last mutation
	sum   uint64 // the sum of the hashes of all files
}

type file struct {
	value []byte
	rev   int64
}

func newModel() *model {
	return &model{seed: maphash.MakeSeed(), files: make(map[string]file)}
}

// hash returns a hash of a file or a change, for comparisons.
func (t *model) hash(path string, value []byte, rev int64) uint64 {
	x := maphash.String(t.seed, path) + 3*maphash.Bytes(t.seed, value) + uint64(rev)*0x9e3779b97f4a7c15
	x = (x ^ x>>32) * 0xd6e8feb86659fd93
	return x ^ x>>32
}

// eventHash returns the hash of a change, as watchers see it.
func (t *model) eventHash(e *store.Event) uint64 {
	if e.Del {
		return t.hash(e.Path, nil, -e.Seqn)
	}
	return t.hash(e.Path, e.Value, e.Seqn)
}

// get reads a file, like a view.
func (t *model) get(path string) ([]byte, int64) {
	f := t.files[path]
	return f.value, f.rev
}

func (t *model) put(path string, value []byte, rev int64) {
	t.drop(path)
	t.files[path] = file{value, rev}
	t.sum += t.hash(path, value, rev)
}

func (t *model) drop(path string) {
	if f, ok := t.files[path]; ok {
		t.sum -= t.hash(path, f.value, f.rev)
		delete(t.files, path)
	}
}

// apply applies m, whose first step concerns the file at path, at seqn. It returns the result's
// code, and appends the changes that watchers see to changes.
func (t *model) apply(
	seqn int64,
	m mutation,
	path string,
	value []byte,
	changes []store.Event,
) (code int32, _ []store.Event) {
	t.rev = seqn
	if err := t.allows(m, path); err != nil {
		text := []byte(err.Error())
		t.put(errPath, text, seqn)
		return codeOf(err), append(changes, store.Event{Seqn: seqn, Path: errPath, Value: text})
	}

	before := len(changes)
	if m.deletes() {
		changes = t.deleteFile(seqn, path, changes)
	} else {
		changes = t.setFile(seqn, path, value, changes)
	}

	for i := range m.more {
		switch s := &m.more[i]; s.Kind {
		case store.Set:
			changes = t.setFile(seqn, s.Path, s.Value, changes)
		case store.DelRange:
			for _, path := range t.findInRange(s) {
				changes = t.deleteFile(seqn, path, changes)
			}
		}
	}

	for _, e := range changes[before:] {
		if link := ctl.Links + e.Path; (e.Del || m.persistent && e.Path == path) && t.files[link].rev != seqn {
			changes = t.deleteFile(seqn, link, changes)
		}
	}
	return codeOK, changes
}

// setFile sets a file, and appends that change.
func (t *model) setFile(seqn int64, path string, value []byte, changes []store.Event) []store.Event {
	t.put(path, value, seqn)
	return append(changes, store.Event{Seqn: seqn, Path: path, Value: value})
}

// deleteFile deletes a file, if there is one, and appends that change.
func (t *model) deleteFile(seqn int64, path string, changes []store.Event) []store.Event {
	if _, ok := t.files[path]; !ok {
		return changes
	}
	t.drop(path)
	return append(changes, store.Event{Seqn: seqn, Path: path, Del: true})
}

const errPath = ctl.Err

// allows returns the error of m, or nil. All steps of a transaction are checked against the tree
// before it.
func (t *model) allows(m mutation, path string) error {
	err := t.allowsWrite(m, path)
	if len(m.more) == 0 {
		return err
	}
	if err != nil {
		return &store.StepError{Step: 0, Err: err}
	}
	for i := range m.more {
		if err := t.allowsStep(&m.more[i]); err != nil {
			return &store.StepError{Step: i + 1, Err: err}
		}
	}
	return nil
}

// allowsWrite returns the error of a write of one file, or nil, by the documented rules of the
// store.
func (t *model) allowsWrite(m mutation, path string) error {
	if !m.deletes() {
		return t.allowsSet(path, m.rev)
	}
	if t.isDir(path) {
		return store.ErrIsDir
	}
	return t.allowsRevision(path, m.rev)
}

func (t *model) allowsSet(path string, rev int64) error {
	if t.isDir(path) {
		return store.ErrIsDir
	}
	for other := range t.files {
		if strings.HasPrefix(path, other+"/") {
			return store.ErrNotDir
		}
	}
	return t.allowsRevision(path, rev)
}

func (t *model) allowsRevision(path string, rev int64) error {
	if rev != clobber && t.files[path].rev > rev {
		return store.ErrRevMismatch
	}
	return nil
}

// isDir reports whether there are files below path.
func (t *model) isDir(path string) bool {
	for other := range t.files {
		if strings.HasPrefix(other, path+"/") {
			return true
		}
	}
	return false
}
