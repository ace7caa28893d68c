package store

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"strings"
	"sync/atomic"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/internal/ctl"
)

// The file ctl.Quotas/<dir> has the size limit for all files below /<dir>, such as 10MB. If a subdirectory
// has a quota too, ctl.Quotas/<dir> is a directory, and the limit is in a file named "." inside it.

// MaxQuotas is the maximum number of quotas, because each adds some nanoseconds to every write. If there
// are more quota files, only the first MaxQuotas are enforced, in the order of a walk.
const MaxQuotas = 256

// NoBound is the Max of an unlimited store or directory. A quota whose file is not a valid size is
// unlimited.
const NoBound = math.MaxInt64

// Quota is a directory with a limit, and its current size.
type Quota struct {
	File string // the file with the limit; "" for Config.MaxBytes, /ctl/recovery/saved for SetRoom
	Dir  string
	Max  int64
	Used int64
}

// IsTree reports whether q is the limit of the whole tree, which no file in ctl.Quotas sets.
func (q Quota) IsTree() bool { return q.File == "" || q.File == ctl.Saved }

// ParseSize parses a number of bytes with an optional unit, such as 64MB or 1.5GiB. Nodes read
// quotas with it, so its result for a text must never change: nodes with different releases would
// disagree. It ignores commas. quantity.ParseSize rejects texts that people misread.
func ParseSize(text []byte) (int64, error) {
	n, err := humanize.ParseBytes(string(bytes.TrimSpace(text)))
	if err != nil || n >= NoBound {
		return 0, fmt.Errorf("invalid size %.40q: use a size such as 64MB", text)
	}
	return int64(n), nil
}

// quotas is the current size of each directory that has a limit.
type quotas struct {
	all   []usage
	stale bool // a file below ctl.Quotas has changed since the quotas were read
}

// usage is one quota and the size of its directory, with the links and notes about its paths: see
// ctl.Described. The size is exact, except while the files that are older than the quota are being
// counted. The writer does not wait for this.
type usage struct {
	file, dir string
	max       int64
	// existing holds the directory's size when the quota was set. It is negative while that size is
	// unknown (uncounted), or if the quota was removed (dropped).
	existing *atomic.Int64
	added    int64 // the change in size since the quota was set
	// existingNotes and addedNotes are the parts of these two sizes that notes take.
	existingNotes *atomic.Int64
	addedNotes    int64

	past pastSizes
}

// pastSizes is what a store remembers about the size under one limit. Only claims depend on it, so it can
// differ between nodes, and is not saved.
type pastSizes struct {
	base         int64 // limit.base after the latest Apply; 0 before the first one
	largestWrite int64 // the most that one revision has added
	seqn, added  int64 // the latest revision that has added something, and how much
}

func (p *pastSizes) noteGrowth(more, seqn int64) {
	if more <= 0 {
		return
	}
	if seqn != p.seqn {
		p.seqn, p.added = seqn, 0
	}
	p.added += more
	p.largestWrite = max(p.largestWrite, p.added)
}

const (
	uncounted = -1
	dropped   = -2 // the quota was removed, so its directory's size is no longer needed
)

func (q *quotas) addBytes(path string, more, seqn int64) {
	q.stale = q.stale || strings.HasPrefix(path, ctl.Quotas+"/")
	if len(q.all) == 0 || more == 0 {
		return
	}
	described, isNote := ctl.Described(path)
	for i := range q.all {
		if a := &q.all[i]; isBelow(described, a.dir) || isBelow(path, a.dir) {
			a.added += more
			a.past.noteGrowth(more, seqn)
			if isNote {
				a.addedNotes += more
			}
		}
	}
}

// isOverhead reports whether a path lies in ctl.Dir, and is not the link of a file outside of it.
func isOverhead(path string) bool { return ctl.Contains(path) && ctl.Contains(ctl.Linked(path)) }

// limit is a quota, or the limit of the whole tree.
type limit struct {
	Quota
	overhead int64 // the part of Used for which isOverhead is true
	// base is the level at which the reserve for data begins. It is Max, unless the level was higher when
	// the store was loaded or Max was lowered. Then it follows the level down to Max, and never up.
	base         int64
	largestWrite int64 // see pastSizes
}

func newLimit(q Quota, overhead int64, past *pastSizes) limit {
	l := limit{Quota: q, overhead: overhead, largestWrite: past.largestWrite}
	l.base = max(l.Max, min(cmp.Or(past.base, NoBound), l.level()))
	return l
}

// keepBases stores the base of each limit in st, which is not published yet.
func (s *Store) keepBases(st *state) {
	t := &st.tree
	t.past.base = s.wholeLimit(st).base
	for i := range t.quotas.all {
		if l, ok := t.limitOf(&t.quotas.all[i]); ok {
			t.quotas.all[i].past.base = l.base
		}
	}
}

// isBelow reports whether path is in dir, at any depth. path must not be "/".
func isBelow(path, dir string) bool {
	n := len(dir)
	return len(path) > n && path[:n] == dir && (n == 1 || path[n] == '/')
}

// countedQuotas yields the quotas with their usage. It leaves out a new quota while the size of its
// directory is still being added up.
func (t *tree) countedQuotas(yield func(limit) bool) {
	for i := range t.quotas.all {
		if l, ok := t.limitOf(&t.quotas.all[i]); ok && !yield(l) {
			return
		}
	}
}

// limitOf returns the limit of one of the tree's quotas. ok is false while its directory is being counted.
func (t *tree) limitOf(u *usage) (l limit, ok bool) {
	n := u.existing.Load()
	if n < 0 {
		return l, false
	}
	overhead := u.existingNotes.Load() + u.addedNotes
	if u.dir == "/" {
		overhead = t.overhead
	}
	return newLimit(Quota{u.file, u.dir, u.max, n + u.added}, overhead, &u.past), true
}

// readQuotas reads the files below ctl.Quotas into st, which is not published yet.
func (s *Store) readQuotas(st *state) {
	had := make(map[string]usage)
	for _, a := range st.tree.quotas.all {
		had[a.file] = a
	}

	v := View{st: st, at: st.applied, pages: &s.pages}
	var all []usage
	v.Walk(compileGlob(ctl.Quotas+"/**"), func(file string, text []byte, _ int64) bool {
		a, ok := had[file]
		if !ok {
			a = s.startCounting(v, strings.Clone(file))
		}
		delete(had, file)
		var err error
		if a.max, err = ParseSize(text); err != nil {
			a.max = NoBound
		}
		all = append(all, a)
		return len(all) < MaxQuotas
	})

	for _, a := range had {
		a.existing.Store(dropped)
	}
	st.tree.quotas = quotas{all: all}
}

// startCounting starts to count the size of the directory that a quota file is for. Only one count
// runs at a time, even if quotas are created and deleted quickly.
func (s *Store) startCounting(v View, file string) usage {
	dir := cmp.Or(strings.TrimSuffix(file[len(ctl.Quotas):], "/."), "/")
	a := usage{file: file, dir: dir, existing: new(atomic.Int64), existingNotes: new(atomic.Int64)}
	a.existing.Store(uncounted)
	go func() {
		s.counting.Lock()
		defer s.counting.Unlock()
		if a.existing.Load() == uncounted {
			all, notes := v.usageOf(dir)
			a.existingNotes.Store(notes)
			a.existing.Store(all)
		}
	}()
	return a
}

// usageOf returns the size that counts towards the quota of dir. Unless dir contains ctl.Dir or lies in
// it, notes is the part that the notes about its paths take.
func (v View) usageOf(dir string) (all, notes int64) {
	if dir == "/" || ctl.Contains(dir) {
		return v.weightBelow(dir), 0
	}
	for _, d := range ctl.NoteDirsOf(dir) {
		notes += v.weightBelow(d)
	}
	return v.weightBelow(dir) + v.weightBelow(ctl.Links+dir) + notes, notes
}

func (v View) weightBelow(dir string) (sum int64) {
	prefix := dirPrefix(dir)
	v.eachLiving(prefix, prefix, func(path string, f *version) bool {
		sum += f.weight()
		if f.isDir() {
			sum += v.weightBelow(path)
		}
		return true
	})
	return sum
}

// Quotas returns the quotas of the newest tree, except those whose directory is still being
// counted.
func (s *Store) Quotas() (all []Quota) {
	for l := range s.now.Load().tree.countedQuotas {
		all = append(all, l.Quota)
	}
	return all
}

// Charge is the number of bytes that a mutation adds to a directory with a quota, or to the whole tree.
type Charge struct {
	Quota
	Adds int64 // the bytes that the mutation adds; 0 if it frees as much as it writes
}

// QuotaError says that a mutation does not fit. It wraps ErrQuota.
type QuotaError struct{ Charge }

// Error names the full store or directory, its size and limit, and the size of the mutation.
func (e *QuotaError) Error() string {
	what, bound := e.Dir, e.File
	switch e.File {
	case "":
		what, bound = "the store", "-max-bytes"
	case ctl.Saved:
		what, bound = "the store", "the room on the disks of the journals"
	}
	full := fmt.Sprintf("%v: %s has %d of %d bytes (%s)", ErrQuota, what, e.Used, e.Max, bound)
	if e.Adds == 0 {
		return full + ", which is too much even to move files: delete some first"
	}
	return fmt.Sprintf("%s, and this adds %d", full, e.Adds)
}

// Unwrap returns ErrQuota.
func (e *QuotaError) Unwrap() error { return ErrQuota }

// wholeQuota returns the limit for the whole tree: the lower of MaxBytes and the disk space given to
// SetRoom.
func (s *Store) wholeQuota(st *state) Quota {
	q := Quota{Dir: "/", Max: s.maxBytes.Load(), Used: st.tree.bytes}
	if room := s.room.Load(); room > 0 && room < q.Max {
		q.File, q.Max = ctl.Saved, room
	}
	return q
}

func (s *Store) wholeLimit(st *state) limit {
	return newLimit(s.wholeQuota(st), st.tree.overhead, &st.tree.past)
}

// TreeQuota returns Limit, and the size of the newest tree.
func (s *Store) TreeQuota() Quota { return s.wholeQuota(s.now.Load()) }
