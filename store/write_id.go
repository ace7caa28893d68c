package store

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"

	"github.com/ha/doozer/internal/ctl"
)

// IDsFormat is the first format whose mutations can have a WriteID.
const IDsFormat = 4

// Stamp names a cluster, and a revision that the cluster had applied before a write began. So all
// attempts of that write get higher revisions.
type Stamp struct {
	Cluster uint64 // a hash of ctl.ID, which each recovery and restore changes
	Rev     int64
}

// StampLen is the length of an encoded Stamp.
const StampLen = 16

// Stamp returns the cluster's identity and applied revision, for the WriteID of a write that begins now
// or later. ok is false if the tree's format is below IDsFormat.
func (v View) Stamp() (s Stamp, ok bool) {
	if v.st.tree.format < IDsFormat {
		return Stamp{}, false
	}
	return Stamp{v.st.tree.clusterHash(), v.st.applied}, true
}

func (t *tree) clusterHash() uint64 {
	hash := fnv.New64a()
	if id := t.newestVersion(ctl.ID); id.isFile() {
		hash.Write(id.record().value())
	}
	return hash.Sum64()
}

// Append appends the encoding of the stamp.
func (s Stamp) Append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, s.Cluster), uint64(s.Rev))
}

// DecodeStamp is the inverse of Stamp.Append. Invalid input gives the zero Stamp, with which a write
// fails with ErrStaleStamp.
func DecodeStamp(b []byte) Stamp {
	if len(b) != StampLen {
		return Stamp{}
	}
	return Stamp{binary.BigEndian.Uint64(b), int64(binary.BigEndian.Uint64(b[8:]))}
}

// WriteKey is the same for all attempts of a write, and for no other write.
type WriteKey [16]byte

// WriteID makes a write happen once, however often it is in the log: see outcomes.go. The zero
// value stands for a write without an id.
type WriteID struct {
	Key   WriteKey
	Stamp Stamp

	// A node can put checks of its own around the client's steps. If such a check fails, the node
	// evaluates the request again, so the failure is not recorded as the write's outcome.
	FirstStep uint16 // the index of the client's first step
	EndStep   uint16 // the index of the first step after the client's, or 0 if none follows
}

// IsZero reports whether the write has no id.
func (id *WriteID) IsZero() bool { return id.Key == WriteKey{} }

// The byte offsets of the parts of a WriteID in a mutation of formIdentified.
const (
	idKeyAt   = 1
	idStampAt = idKeyAt + len(WriteKey{})
	idStepsAt = idStampAt + StampLen
	idLen     = idStepsAt + 4
)

// Identify returns a copy of mutation with the id in front, or mutation itself if EncodeIdentifiedTxn
// has already added that id. The id is not a step, so the functions that inspect mutations give the same
// results with and without it. That includes FormatOf: an id never raises the format, since an id needs
// a Stamp, which only a tree that already has IDsFormat provides.
func Identify(mutation []byte, id *WriteID) []byte {
	head := id.appendTo(make([]byte, 0, idLen))
	if bytes.HasPrefix(mutation, head) {
		return mutation
	}
	return bytes.Join([][]byte{head, mutation}, nil) // Join avoids zeroing the new memory first
}

// EncodeIdentifiedTxn combines encodeCheckedTxn and Identify, and copies the values only once. id may be
// zero.
func EncodeIdentifiedTxn(steps []Step, id *WriteID) ([]byte, error) {
	if id.IsZero() {
		return encodeCheckedTxn(steps)
	}
	return encodeTxnWithHead(id.appendTo(make([]byte, 0, idLen)), steps)
}

func (id *WriteID) appendTo(b []byte) []byte {
	b = id.Stamp.Append(append(append(b, formIdentified), id.Key[:]...))
	return binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(b, id.FirstStep), id.EndStep)
}

func hasID(mutation []byte) bool { return len(mutation) > idLen && mutation[0] == formIdentified }

// withoutID is the inverse of Identify. It returns other mutations as they are.
func withoutID(mutation []byte) []byte {
	if hasID(mutation) {
		return mutation[idLen:]
	}
	return mutation
}

// decodeID returns the id of a mutation for which hasID is true.
func decodeID(mutation []byte) WriteID {
	return WriteID{
		Key:       WriteKey(mutation[idKeyAt:idStampAt]),
		Stamp:     DecodeStamp(mutation[idStampAt:idStepsAt]),
		FirstStep: binary.BigEndian.Uint16(mutation[idStepsAt:]),
		EndStep:   binary.BigEndian.Uint16(mutation[idStepsAt+2:]),
	}
}
