package keyspace

import (
	"encoding/binary"
	"strings"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/store"
)

// Range is the keys k with from <= k < to. An empty to is no limit.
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
func (r Range) IsSingle() bool { return r.To == r.From+"\x00" }

func (r Range) isEmpty() bool { return r.To != "" && r.To <= r.From }

// Contains reports whether a key is in the range.
func (r Range) Contains(key string) bool { return key >= r.From && (r.To == "" || key < r.To) }

// PrefixRange returns the range of all keys that begin with a prefix.
func PrefixRange(prefix string) Range {
	return RangeOf([]byte(prefix), []byte(clientv3.GetPrefixRangeEnd(prefix)))
}

// commonPrefix returns the longest text with which all keys of the range begin.
func (r Range) commonPrefix() string {
	for n := len(r.From); n > 0; n-- {
		if end := PrefixRange(r.From[:n]).To; end == "" || r.To != "" && r.To <= end {
			return r.From[:n]
		}
	}
	return ""
}

// Dir is the directory with the files of all keys.
type Dir string

// firstName is not above the name of any key. The names of other files in the directory are below
// it.
const firstName = ","

// compactedName is the file with the revision of the latest Compact. It has a directory of its own,
// because a Compact changes no key: the latest change in the directory of the keys stays the same.
const compactedName = "+compacted/revision"

// Path returns the path of a key's file.
func (d Dir) Path(key string) string { return string(d) + "/" + etcdkey.Encode(key) }

// fits reports whether a key is short enough for a file. Other keys are missing, and only a put of
// one is an error.
func (d Dir) fits(key string) bool {
	return len(d)+1+etcdkey.MaxExpansion*len(key) <= store.MaxPath || len(d.Path(key)) <= store.MaxPath
}

// isAlwaysEmpty reports whether no key of a range can exist.
func (d Dir) isAlwaysEmpty(r Range) bool {
	return r.isEmpty() || !d.fits(r.From) && (r.IsSingle() || d.bound(r.From) == d.bound(r.To))
}

// bound returns the name that limits a range at a key. If that is longer than any file's name, its
// beginning has the same place among these.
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

// key returns the key that a file stands for. ok is false if it stands for none.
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

// The file of a key has its value. The cluster knows which revision created it, and how often it
// was written. The note of the latest change has the lease.

// leaseNote returns the note for a key with a lease.
func leaseNote(id int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(id)) }

// leaseIn returns the lease in the fields of a change, or 0.
func leaseIn(fields []byte) int64 {
	note := client.Note(fields)
	if len(note) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(note))
}

// keyValue returns the key that a file stands for. ok is false if it stands for none.
func (d Dir) keyValue(f *client.File) (kv *mvccpb.KeyValue, ok bool) {
	key, ok := d.key(f.Path)
	if !ok {
		return nil, false
	}
	return &mvccpb.KeyValue{
		Key: []byte(key), Value: f.Value, Lease: leaseIn(f.Fields),
		CreateRevision: f.Created, ModRevision: f.Rev, Version: f.Writes,
	}, true
}

// keyValues returns the keys among some files.
func (d Dir) keyValues(files []client.File) (kvs []*mvccpb.KeyValue) {
	for i := range files {
		if kv, ok := d.keyValue(&files[i]); ok {
			kvs = append(kvs, kv)
		}
	}
	return kvs
}

// AddPut adds the steps that write a key. If it has a lease, the transaction must also check the
// session of that.
func (d Dir) AddPut(t *client.Txn, key string, value []byte, lease int64) {
	path := d.Path(key)
	if lease == 0 {
		t.SetPersistent(path, client.Clobber, value)
		return
	}
	t.SetWithNote(path, client.Clobber, value, leaseNote(lease)).
		Set(LinkOf(path), client.Clobber, []byte(d.Session(lease)))
}

// ImportName is the name of the file of an import. It stands for no key.
const ImportName = "+import"

// ImportState returns the path of the file that exists while an import is in progress.
func (d Dir) ImportState() string { return string(d) + "/" + ImportName }
