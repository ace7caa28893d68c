package main

import (
	"encoding/binary"
	"flag"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/etcdkey"
	"github.com/ha/doozer/store"
)

// keyRange is the keys k with from <= k < to. An empty to is no limit.
type keyRange struct{ from, to string }

// rangeOf returns the range of a request: a single key, if end is empty, or all from key on, if end
// is a zero byte.
func rangeOf(key, end []byte) keyRange {
	switch {
	case len(end) == 0:
		return keyRange{string(key), string(key) + "\x00"}
	case len(end) == 1 && end[0] == 0:
		return keyRange{from: string(key)}
	}
	return keyRange{string(key), string(end)}
}

func (r keyRange) isSingle() bool { return r.to == r.from+"\x00" }

func (r keyRange) isEmpty() bool { return r.to != "" && r.to <= r.from }

func (r keyRange) contains(key string) bool { return key >= r.from && (r.to == "" || key < r.to) }

// prefixRange returns the range of all keys that begin with a prefix.
func prefixRange(prefix string) keyRange {
	return rangeOf([]byte(prefix), []byte(clientv3.GetPrefixRangeEnd(prefix)))
}

// commonPrefix returns the longest text with which all keys of the range begin.
func (r keyRange) commonPrefix() string {
	for n := len(r.from); n > 0; n-- {
		if end := prefixRange(r.from[:n]).to; end == "" || r.to != "" && r.to <= end {
			return r.from[:n]
		}
	}
	return ""
}

// keyDir is the directory with the files of all keys.
type keyDir string

// firstName is not above the name of any key. The names of other files in the directory are below
// it.
const firstName = ","

// compactedName is the file with the revision of the latest Compact. It has a directory of its own,
// because a Compact changes no key: the latest change in the directory of the keys stays the same.
const compactedName = "+compacted/revision"

func (d keyDir) path(key string) string { return string(d) + "/" + etcdkey.Encode(key) }

// fits reports whether a key is short enough for a file. Other keys are missing, and only a put of
// one is an error.
func (d keyDir) fits(key string) bool {
	return len(d)+1+etcdkey.MaxExpansion*len(key) <= store.MaxPath || len(d.path(key)) <= store.MaxPath
}

// isAlwaysEmpty reports whether no key of a range can exist.
func (d keyDir) isAlwaysEmpty(r keyRange) bool {
	return r.isEmpty() || !d.fits(r.from) && (r.isSingle() || d.bound(r.from) == d.bound(r.to))
}

// bound returns the name that limits a range at a key. If that is longer than any file's name, its
// beginning has the same place among these.
func (d keyDir) bound(key string) string {
	name := etcdkey.Encode(key)
	for n := store.MaxPath - len(d); n < len(name); n++ {
		if utf8.RuneStart(name[n]) {
			return name[:n]
		}
	}
	return name
}

// all returns the glob for the files of all keys.
func (d keyDir) all() string { return string(d) + "/*" }

func (d keyDir) compacted() string { return string(d) + "/" + compactedName }

// key returns the key that a file stands for. ok is false if it stands for none.
func (d keyDir) key(path string) (key string, ok bool) {
	name, ok := strings.CutPrefix(path, string(d)+"/")
	if !ok || name == "" {
		return "", false
	}
	return etcdkey.Decode(name)
}

// files returns the files of a range of keys.
func (d keyDir) files(r keyRange) client.Range {
	return client.Range{Dir: string(d), From: max(d.bound(r.from), firstName), To: d.bound(r.to)}
}

// glob returns a pattern for the files of a range. It can match more files.
func (d keyDir) glob(r keyRange) string {
	if r.isSingle() {
		return d.path(r.from)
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
func (d keyDir) keyValue(f *client.File) (kv *mvccpb.KeyValue, ok bool) {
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
func (d keyDir) keyValues(files []client.File) (kvs []*mvccpb.KeyValue) {
	for i := range files {
		if kv, ok := d.keyValue(&files[i]); ok {
			kvs = append(kvs, kv)
		}
	}
	return kvs
}

// addPut adds the steps that write a key. If it has a lease, the transaction must also check the
// session of that.
func (d keyDir) addPut(t *client.Txn, key string, value []byte, lease int64) {
	path := d.path(key)
	if lease == 0 {
		t.SetPersistent(path, client.Clobber, value)
		return
	}
	t.SetWithNote(path, client.Clobber, value, leaseNote(lease)).
		Set(linkOf(path), client.Clobber, []byte(d.session(lease)))
}

// pathVerb is the first argument that prints the file of a key instead of serving keys.
const pathVerb = "path"

func (opt *options) pathFlagSet() *flag.FlagSet {
	fs := newFlagSet("doozer-etcd " + pathVerb)
	opt.addDirFlag(fs)
	fs.BoolVar(&opt.prefix, "prefix", false, "print the glob for all keys with this prefix")
	return fs
}

// printPath prints what a command line asks for: the file of a key, or the glob for a prefix, as
// the rules of users have it.
func printPath(args []string, stdout io.Writer) error {
	opt := new(options)
	fs := opt.pathFlagSet()
	if err := parseFlags(fs, args); err != nil {
		return err
	}
	if fs.NArg() != 1 || fs.Arg(0) == "" && !opt.prefix {
		return cli.UsageError("which key? (doozer-etcd path /app/web)")
	}
	if err := opt.checkDir(); err != nil {
		return err
	}

	d, key := keyDir(opt.dir), fs.Arg(0)
	path := d.path(key)
	if opt.prefix {
		path = d.glob(prefixRange(key))
	}

	_, err := fmt.Fprintln(stdout, path)
	return err
}

const aboutPath = `Prints a key's path for "doozer get", or a prefix's glob for permissions:

    doozer user add web write "$(doozer-etcd path -prefix /app/web/)"
`

// pathFlags returns the help for some flags of this verb.
func pathFlags(names ...string) []cli.Item {
	return cli.FlagItems(new(options).pathFlagSet(), names...)
}

func pathProgram() *cli.Program {
	return &cli.Program{
		Name:   "doozer-etcd " + pathVerb,
		Brief:  "print the file of a key",
		Usage:  "[flags] KEY",
		About:  aboutPath,
		Topics: []cli.Topic{{Name: "flags", Title: "Flags", Items: pathFlags("prefix", "dir")}},
	}
}
