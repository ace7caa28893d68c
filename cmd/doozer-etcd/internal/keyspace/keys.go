package keyspace

import (
	"encoding/binary"
	"slices"
	"sort"
	"strings"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/store"
)

// Range is the keys k with From <= k < To. An empty To means no upper bound.
type Range struct{ From, To string }

// RangeOf returns the range of a request: a single key, if end is empty, or all from key on, if end
// is a zero byte.
func RangeOf(key, end []byte) Range {
	switch {
	case len(end) == 0:
		return Range{string(key), string(key) + "\x00"}
	case len(end) == 1 && end[0] == 0:
		return Range{From: string(key)}
	}
	return Range{string(key), string(end)}
}

// IsSingle reports whether the range is one key.
func (r Range) IsSingle() bool {
	n := len(r.From)
	return len(r.To) == n+1 && r.To[n] == 0 && r.To[:n] == r.From
}

func (r Range) isEmpty() bool { return r.To != "" && r.To <= r.From }

// Contains reports whether a key is in the range.
func (r Range) Contains(key string) bool { return key >= r.From && (r.To == "" || key < r.To) }

// overlaps reports whether a key is in both ranges.
func (r Range) overlaps(other Range) bool {
	first := max(r.From, other.From)
	return r.Contains(first) && other.Contains(first)
}

// without returns the parts of r before and after another range, whose From must not be empty.
func (r Range) without(hole Range) (parts []Range) {
	if !r.overlaps(hole) {
		return []Range{r}
	}
	if r.From < hole.From {
		parts = append(parts, Range{r.From, hole.From})
	}
	if hole.To != "" && r.Contains(hole.To) {
		parts = append(parts, Range{hole.To, r.To})
	}
	return parts
}

// rangeSet is a set of ranges. Most are single keys, which it finds without a search.
type rangeSet struct {
	keys   map[string]bool
	ranges []Range // the ranges that are not single keys
}

func (s *rangeSet) add(r Range) {
	switch {
	case !r.IsSingle():
		s.ranges = append(s.ranges, r)
	case s.keys == nil:
		s.keys = map[string]bool{r.From: true}
	default:
		s.keys[r.From] = true
	}
}

func (s *rangeSet) isEmpty() bool { return len(s.keys) == 0 && len(s.ranges) == 0 }

// overlaps reports whether a key of r is in the set.
func (s *rangeSet) overlaps(r Range) bool {
	if slices.ContainsFunc(s.ranges, r.overlaps) {
		return true
	}
	if r.IsSingle() {
		return s.keys[r.From]
	}
	for key := range s.keys {
		if r.Contains(key) {
			return true
		}
	}
	return false
}

// PrefixRange returns the range of all keys that begin with a prefix.
func PrefixRange(prefix string) Range {
	return RangeOf([]byte(prefix), []byte(clientv3.GetPrefixRangeEnd(prefix)))
}

// commonPrefix returns the longest text with which all keys of the range begin.
func (r Range) commonPrefix() string {
	// If a prefix covers the range, each shorter one does too.
	return r.From[:sort.Search(len(r.From), func(i int) bool {
		end := PrefixRange(r.From[:i+1]).To
		return end != "" && (r.To == "" || r.To > end)
	})]
}

// Dir is the directory with the files of all keys.
type Dir string

// firstName is a lower bound on the file names of all keys. The directory's bookkeeping files, such as
// "+import", sort before it.
const firstName = ","

// compactedName is the file that holds the revision of the latest Compact. It is in a subdirectory, so
// that writing it does not count as the latest change among the keys.
const compactedName = "+compacted/revision"

// Path returns the path of a key's file.
func (d Dir) Path(key string) string { return string(d) + "/" + etcdkey.Encode(key) }

// fits reports whether the path of a key's file is within store.MaxPath. A longer key is treated as
// missing; only putting it is an error.
func (d Dir) fits(key string) bool {
	return len(d)+1+etcdkey.MaxExpansion*len(key) <= store.MaxPath || len(d.Path(key)) <= store.MaxPath
}

// isAlwaysEmpty reports whether no key of a range can exist.
func (d Dir) isAlwaysEmpty(r Range) bool {
	return r.isEmpty() || !d.fits(r.From) && (r.IsSingle() || d.bound(r.From) == d.bound(r.To))
}

// bound returns the file name to use for key as the bound of a range. A name longer than any file's name
// is truncated in a way that keeps its order relative to all possible files.
func (d Dir) bound(key string) string {
	name := etcdkey.Encode(key)
	for n := store.MaxPath - len(d); n < len(name); n++ {
		if utf8.RuneStart(name[n]) {
			return name[:n]
		}
	}
	return name
}

// all returns the glob for the files of all keys.
func (d Dir) all() string { return string(d) + "/*" }

func (d Dir) compacted() string { return string(d) + "/" + compactedName }

// key returns the etcd key that is stored in the file at path. ok is false if the file does not
// represent a key.
func (d Dir) key(path string) (key string, ok bool) {
	name, ok := strings.CutPrefix(path, string(d)+"/")
	if !ok || name == "" {
		return "", false
	}
	return etcdkey.Decode(name)
}

// files returns the files of a range of keys.
func (d Dir) files(r Range) client.Range {
	return client.Range{Dir: string(d), From: max(d.bound(r.From), firstName), To: d.bound(r.To)}
}

// Glob returns a pattern for the files of a range. It can match more files.
func (d Dir) Glob(r Range) string {
	if r.IsSingle() {
		return d.Path(r.From)
	}
	return string(d) + "/" + etcdkey.EncodePrefix(r.commonPrefix()) + "**"
}

// A key's file holds just the value. The cluster tracks the file's creation revision and number of
// writes, which become CreateRevision and Version. The lease ID is in the note attached to the file's
// latest change.

// leaseNote encodes a lease ID as the note that is attached to the write of a key.
func leaseNote(id int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// leaseIn returns the lease ID in the metadata fields of a change, or 0 if there is none.
func leaseIn(fields []byte) int64 {
	note := client.Note(fields)
	if len(note) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(note))
}

// keyValue converts a file to an etcd key-value pair. ok is false if the file does not represent a key.
func (d Dir) keyValue(f *client.File) (kv *mvccpb.KeyValue, ok bool) {
	kv = firstOf(d.keyValues([]client.File{*f}))
	return kv, kv != nil
}

// keyValues converts files to etcd key-value pairs, and skips files that do not represent keys. The pairs
// share their allocations.
func (d Dir) keyValues(files []client.File) []*mvccpb.KeyValue {
	if len(files) == 0 {
		return nil
	}
	prefix, size := string(d)+"/", 0
	for i := range files {
		size += max(len(files[i].Path)-len(prefix), 0) // a key is at most as long as its name
	}
	kvs, pairs := make([]*mvccpb.KeyValue, 0, len(files)), make([]mvccpb.KeyValue, len(files))
	keys := make([]byte, 0, size)
	for i := range files {
		f, kv := &files[i], &pairs[i]
		name, isInDir := strings.CutPrefix(f.Path, prefix)
		key, ok := etcdkey.AppendDecoded(keys, name)
		if !isInDir || name == "" || !ok {
			continue
		}
		kv.Key, keys = slices.Clip(key), key[len(key):]
		kv.Value, kv.Lease = f.Value, leaseIn(f.Fields)
		kv.CreateRevision, kv.ModRevision, kv.Version = f.Created, f.Rev, f.Writes
		kvs = append(kvs, kv)
	}
	return kvs
}

// AddPut adds to t the steps that write a key. If lease is not 0, the caller must also make t check that
// the lease's session exists.
func (d Dir) AddPut(t *client.Txn, key string, value []byte, lease int64) {
	path := d.Path(key)
	if lease == 0 {
		t.SetPersistent(path, client.Clobber, value)
		return
	}
	t.SetWithNote(path, client.Clobber, value, leaseNote(lease)).
		Set(LinkOf(path), client.Clobber, []byte(d.Session(lease)))
}

// ImportName is the name of the file that holds the state of an import from etcd. No key is encoded to
// this name.
const ImportName = "+import"

// ImportState returns the path of the file that exists while an import is in progress.
func (d Dir) ImportState() string { return string(d) + "/" + ImportName }
