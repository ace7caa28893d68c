package store

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/internal/ctl"
)

// QuotaDir holds the quotas. The file QuotaDir/<dir> contains the maximum size of all files below
// /<dir>, such as 10MB. If a subdirectory has a quota too, QuotaDir/<dir> is a directory, and the limit
// is in a file named "." inside it.
const QuotaDir = ctl.Quotas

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
	stale bool // a file below QuotaDir has changed since the quotas were read
}

// usage is one quota and the size of its directory. The size is exact, except while the files that
// are older than the quota are being counted. The writer does not wait for this.
type usage struct {
	file, dir string
	max       int64
	// existing holds the directory's size when the quota was set. It is negative while that size is
	// unknown (uncounted), or if the quota was removed (dropped).
	existing *atomic.Int64
	added    int64 // the change in size since the quota was set
}

const (
	uncounted = -1
	dropped   = -2 // the quota was removed, so its directory's size is no longer needed
)

func (q *quotas) addBytes(path string, more int64) {
	q.stale = q.stale || strings.HasPrefix(path, QuotaDir+"/")
	for i := range q.all {
		if a := &q.all[i]; isBelow(path, a.dir) {
			a.added += more
		}
	}
}

// isBelow reports whether path is in dir, at any depth. path must not be "/".
func isBelow(path, dir string) bool {
	n := len(dir)
	return len(path) > n && path[:n] == dir && (n == 1 || path[n] == '/')
}

// counted yields the quotas with their usage. It leaves out a new quota while the size of its directory
// is still being added up.
func (q *quotas) counted(yield func(Quota) bool) {
	for i := range q.all {
		u := &q.all[i]
		if n := u.existing.Load(); n >= 0 && !yield(Quota{u.file, u.dir, u.max, n + u.added}) {
			return
		}
	}
}

// readQuotas reads the files below QuotaDir into st, which is not published yet.
func (s *Store) readQuotas(st *state) {
	had := make(map[string]usage)
	for _, a := range st.tree.quotas.all {
		had[a.file] = a
	}

	v := View{st, st.applied, &s.pages}
	var all []usage
	v.Walk(compileGlob(QuotaDir+"/**"), func(file string, text []byte, _ int64) bool {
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
	dir := cmp.Or(strings.TrimSuffix(file[len(QuotaDir):], "/."), "/")
	a := usage{file: file, dir: dir, existing: new(atomic.Int64)}
	a.existing.Store(uncounted)
	go func() {
		s.counting.Lock()
		defer s.counting.Unlock()
		if a.existing.Load() == uncounted {
			a.existing.Store(v.weightBelow(dir))
		}
	}()
	return a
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
func (s *Store) Quotas() []Quota { return slices.Collect(s.now.Load().tree.quotas.counted) }

// Charge is the number of bytes that a mutation adds to a directory with a quota, or to the whole tree.
type Charge struct {
	Quota
	Adds int64 // the bytes that the mutation adds; always positive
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
	return fmt.Sprintf("%v: %s has %d of %d bytes (%s), and this adds %d", ErrQuota, what, e.Used, e.Max, bound, e.Adds)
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

// Bounded reports whether any limit could be reached if the tree grew by the given number of bytes. It
// is much cheaper than Charges.
func (s *Store) Bounded(more int64) bool {
	st := s.now.Load()
	return len(st.tree.quotas.all) > 0 || st.tree.bytes > s.wholeQuota(st).Max-more
}

// Charges returns what a mutation adds to the newest tree, for each limit. Files below /ctl add nothing,
// because the cluster and its operators must be able to write them when everything is full. New parent
// directories are not charged either, though they are part of the usage once they exist.
func (s *Store) Charges(mutation []byte) (charges []Charge) {
	var few [4]growth
	v := s.View()
	grows, deleted := v.fileGrowths(few[:0], decodeMutation(mutation))
	charges = v.appendCharge(nil, s.wholeQuota(v.st), grows, deleted)
	for q := range v.st.tree.quotas.counted {
		charges = v.appendCharge(charges, q, grows, deleted)
	}
	return charges
}

// growth is the change in the size of a file. It is negative if the file shrinks.
type growth struct {
	path string
	more int64
}

// fileGrowths appends to list the growth of each file outside /ctl that a mutation sets or deletes. It
// also returns the ranges that the mutation deletes.
func (v View) fileGrowths(list []growth, d decoded) (_ []growth, deleted []Range) {
	if d.err != nil {
		return nil, nil // an invalid mutation fails, and so adds nothing
	}

	for _, o := range d.ops() {
		more := int64(0)
		switch kind := o.rec.kind(); kind {
		case kindCheck, kindCompare, kindCompareRange:
			continue
		case kindDelRange:
			if step, ok := o.toStep(); ok {
				deleted = append(deleted, step.Range())
			}
			continue
		case kindDel:
		case kindSet:
			more = int64(EntryWeight + len(o.path) + len(o.rec.value()))
		default:
			panic(fmt.Sprintf("store: the growth by a record of kind %d is unknown", kind))
		}

		if strings.HasPrefix(o.path, ctl.Dir+"/") {
			continue
		}
		if f := v.versionOf(o.path); f.isFile() {
			more -= f.weight()
		}
		list = append(list, growth{o.path, more})
	}
	return list, deleted
}

// appendCharge appends to list what a mutation adds to q's directory, if that is limited and grows.
func (v View) appendCharge(list []Charge, q Quota, grows []growth, deleted []Range) []Charge {
	adds := int64(0)
	for _, g := range grows {
		if isBelow(g.path, q.Dir) {
			adds += g.more
		}
	}
	if adds <= 0 || q.Max == NoBound {
		return list
	}
	if len(deleted) > 0 {
		if adds -= v.freedBelow(q.Dir, deleted, grows, adds); adds <= 0 {
			return list
		}
	}
	return append(list, Charge{q, adds})
}

// freedBelow returns how many bytes below dir the deletion of the ranges would free, leaving out the
// files listed in named. It stops counting once the sum reaches the limit "enough". The view must be the
// newest one.
func (v View) freedBelow(dir string, ranges []Range, named []growth, enough int64) (freed int64) {
	counted := make(map[string]bool) // ranges can overlap
	for _, g := range named {
		counted[g.path] = true
	}
	for _, r := range ranges {
		if r.Contains(dir) {
			r = Range{Dir: dir}
		} else if r.Dir != dir && !isBelow(r.Dir, dir) {
			continue
		}
		for id := range v.st.tree.fileIDs(r) {
			f := v.st.tree.versions.get(id)
			if path := f.record().path(); f.isFile() && !counted[path] {
				counted[path] = true
				if freed += f.weight(); freed >= enough {
					return freed
				}
			}
		}
	}
	return freed
}
