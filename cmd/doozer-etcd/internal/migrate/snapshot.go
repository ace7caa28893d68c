package migrate

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"slices"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/lease/leasepb"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
)

const (
	snapshotPage  = 1000     // how many keys to read from the cluster at a time
	pageBytes     = 1 << 20  // the values after which such a page ends early
	snapshotChunk = 64 << 10 // how many bytes of the snapshot to send in one message
)

// ExportSnapshot sends the keys and leases of a view as a database of etcd.
func ExportSnapshot(v *keyspace.View, stream pb.Maintenance_SnapshotServer) error {
	f, err := newScratchFile()
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	defer f.Close()

	// Give bbolt the open file, since an in-memory file can be opened by its path only if /proc is
	// mounted.
	open := func(string, int, os.FileMode) (*os.File, error) { return f, nil }
	db, err := bbolt.Open(f.Name(), 0o600, &bbolt.Options{NoSync: true, OpenFile: open})
	if err != nil {
		return err
	}
	defer db.Close()

	if err := writeDatabase(v, db); err != nil {
		return err
	}
	return sendSnapshot(f, stream)
}

// newScratchFile returns a new temporary file. If it cannot create one on disk, as in a container with a
// read-only root, the file is in memory.
func newScratchFile() (*os.File, error) {
	f, err := os.CreateTemp("", "doozer-etcd-*.db")
	if err == nil {
		return f, nil
	}
	if f, memoryErr := newMemoryFile(); memoryErr == nil {
		return f, nil
	}
	return nil, err
}

// sendSnapshot sends a file, and the hash that etcd's tools expect after it.
func sendSnapshot(f *os.File, stream pb.Maintenance_SnapshotServer) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}

	h, left, buf := sha256.New(), uint64(info.Size())+sha256.Size, make([]byte, snapshotChunk)
	for {
		n, err := f.Read(buf)
		if errors.Is(err, io.EOF) {
			return stream.Send(&pb.SnapshotResponse{Blob: h.Sum(nil)})
		}
		if err != nil {
			return err
		}
		h.Write(buf[:n])
		left -= uint64(n)
		if err := stream.Send(&pb.SnapshotResponse{RemainingBytes: left, Blob: buf[:n]}); err != nil {
			return err
		}
	}
}

// writeDatabase writes all keys, as of one revision, and the leases to an empty database. It stores the
// keys as etcd does: by revision and sub-revision.
func writeDatabase(v *keyspace.View, db *bbolt.DB) error {
	var keys keyspace.Range
	changes := make(map[int64]int64) // how many keys of each revision were written so far
	for limit, more := int64(snapshotPage), true; more; {
		kvs, count, err := v.Read(keys, keyspace.Part{Limit: limit, MaxBytes: pageBytes})
		if err != nil {
			return err
		}
		var page []entry
		for _, kv := range kvs {
			page = append(page, entry{revisionName(kv.ModRevision, changes[kv.ModRevision]), kv})
			changes[kv.ModRevision]++
			keys.From = string(kv.Key) + "\x00"
		}
		if err := addEntries(db, keyBucket, page); err != nil {
			return err
		}
		// The node sends up to limit keys, even if the page ends early.
		more, limit = int64(len(kvs)) < count, min(int64(len(kvs)+len(kvs)/4+1), snapshotPage)
	}

	var leases []entry
	err := v.EachLease(ctl.SessionLease(v.Dir.SessionPrefix()), func(id int64, text string) {
		lifetime, _ := ctl.ParseLifetime(text)
		name := binary.BigEndian.AppendUint64(nil, uint64(id))
		leases = append(leases, entry{name, &leasepb.Lease{ID: id, TTL: int64(lifetime / time.Second)}})
	})
	if err != nil {
		return err
	}
	if err := addEntries(db, leaseBucket, leases); err != nil {
		return err
	}
	return db.Update(func(tx *bbolt.Tx) error {
		meta, err := tx.CreateBucket([]byte("meta"))
		if err != nil {
			return err
		}
		return meta.Put([]byte("finishedCompactRev"), revisionName(v.Is.Rev, 0))
	})
}

// entry is a record in etcd's bbolt database: a key or a lease.
type entry struct {
	name    []byte
	content proto.Message
}

func addEntries(db *bbolt.DB, name []byte, entries []entry) error {
	return db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		for _, e := range entries {
			content, err := proto.Marshal(e.content)
			if err != nil {
				return err
			}
			if err := bucket.Put(e.name, content); err != nil {
				return err
			}
		}
		return nil
	})
}

// revisionName returns the bbolt key under which etcd stores a change. The parameter change is the
// sub-revision: the index of the change within revision rev.
func revisionName(rev, change int64) []byte {
	name := binary.BigEndian.AppendUint64(make([]byte, 0, revisionBytes), uint64(rev))
	return binary.BigEndian.AppendUint64(append(name, '_'), uint64(change))
}

// These buckets of etcd's database hold the keys and the leases.
var (
	keyBucket   = []byte("key")
	leaseBucket = []byte("lease")
)

const (
	blockSize     = 512 // A database's size is a multiple of blockSize, so a file's size shows whether a hash is appended.
	revisionBytes = 17  // the length of a key in keyBucket: revision, "_" and sub-revision
	tombstone     = 't' // the suffix of a key in keyBucket that marks a deletion
)

// SnapshotFile is the database of an etcd, from "etcdctl snapshot save" or from a stopped member.
type SnapshotFile struct {
	tx       *bbolt.Tx // a read-only transaction that stays open until Close
	hash     []byte
	latest   int64
	contents map[string][]byte // each key's latest encoded KeyValue; valid while tx is open
}

// OpenSnapshot verifies and opens an etcd snapshot. With unhashed, it also accepts a file without a
// trailing hash, such as the database of a stopped member.
func OpenSnapshot(path string, unhashed bool) (*SnapshotFile, error) {
	hash, err := checkHash(path, unhashed)
	if err != nil {
		return nil, err
	}

	db, err := bbolt.Open(path, 0o400, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if errors.Is(err, bolterrors.ErrTimeout) {
		err = errors.New("another program, such as etcd, uses the file")
	}
	if err != nil {
		return nil, err
	}

	s := &SnapshotFile{hash: hash, contents: make(map[string][]byte)}
	if s.tx, err = db.Begin(false); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	if err := s.findKeys(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// checkHash returns the SHA-256 hash of the database in a snapshot file. It returns an error if the hash
// stored at the end of the file differs, or if that hash is missing and unhashed is false.
func checkHash(path string, unhashed bool) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}

	size := info.Size()
	switch {
	case info.IsDir():
		return nil, errors.New("it is a directory, not a snapshot. A stopped member has its keys in the file member/snap/db")
	case !info.Mode().IsRegular():
		return nil,
			errors.New("it is a pipe or a device, so it has no hash at its end: save the snapshot to a file first")
	case size < blockSize:
		return nil, fmt.Errorf("it is not an etcd snapshot: it has only %s", cli.Plural(int(size), "byte", "bytes"))
	}

	hashed := size%blockSize == sha256.Size
	if !hashed && !unhashed {
		return nil, errors.New("it has no hash at its end. If it is the file of a stopped member, use -skip-hash-check")
	}
	if hashed {
		size -= sha256.Size
	}

	h := sha256.New()
	if _, err := io.Copy(h, io.NewSectionReader(f, 0, size)); err != nil {
		return nil, err
	}

	hash := h.Sum(nil)
	if hashed {
		end := make([]byte, sha256.Size)
		if _, err := f.ReadAt(end, size); err != nil {
			return nil, err
		}
		if !bytes.Equal(end, hash) {
			return nil, errors.New("it is damaged: its hash is wrong")
		}
	}
	return hash, nil
}

// findKeys replays the database's changes in revision order, to fill s.contents and s.latest.
func (s *SnapshotFile) findKeys() error {
	bucket := s.tx.Bucket(keyBucket)
	if bucket == nil {
		return errors.New("it has no keys: it is not an etcd 3 database")
	}

	return bucket.ForEach(func(name, content []byte) error {
		var kv mvccpb.KeyValue
		if len(name) < revisionBytes {
			return fmt.Errorf("the snapshot has a record with the invalid revision %x", name)
		}
		if err := proto.Unmarshal(content, &kv); err != nil {
			return fmt.Errorf("cannot decode the snapshot's record %x: %w", name, err)
		}
		s.latest = int64(binary.BigEndian.Uint64(name))
		if len(name) > revisionBytes && name[revisionBytes] == tombstone {
			delete(s.contents, string(kv.Key))
		} else {
			s.contents[string(kv.Key)] = content
		}
		return nil
	})
}

func (s *SnapshotFile) identity() string { return fmt.Sprintf("snapshot %x", s.hash[:8]) }

func (s *SnapshotFile) revision(context.Context) (int64, error) { return s.latest, nil }

// Len returns the number of keys.
func (s *SnapshotFile) Len() int { return len(s.contents) }

// Close closes the file.
func (s *SnapshotFile) Close() error {
	db := s.tx.DB()
	return errors.Join(s.tx.Rollback(), db.Close())
}

// keys yields the keys at the snapshot's latest revision, and ignores the requested revision.
func (s *SnapshotFile) keys(ctx context.Context, _ int64) iter.Seq2[*mvccpb.KeyValue, error] {
	return func(yield func(*mvccpb.KeyValue, error) bool) {
		for _, key := range slices.Sorted(maps.Keys(s.contents)) {
			kv := new(mvccpb.KeyValue)
			if err := cmp.Or(proto.Unmarshal(s.contents[key], kv), ctx.Err()); !yield(kv, err) || err != nil {
				return
			}
		}
	}
}

func (s *SnapshotFile) leases(context.Context) (map[int64]int64, error) {
	all, bucket := make(map[int64]int64), s.tx.Bucket(leaseBucket)
	if bucket == nil {
		return all, nil
	}
	return all, bucket.ForEach(func(_, content []byte) error {
		var l leasepb.Lease
		err := proto.Unmarshal(content, &l)
		all[l.ID] = l.TTL
		return err
	})
}
