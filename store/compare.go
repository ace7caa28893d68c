package store

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/ha/doozer/internal/sys/work"
)

// Property is what a step compares.
type Property byte

// The properties. For a missing file each numeric property is 0, and every comparison of the value
// fails. A comparison of Created or Writes also fails if that number is unknown.
const (
	Rev     Property = 1 + iota
	Created          // the revision that created the file
	Writes           // how often the file has been set
	Value
	Files // the number of files in a range
)

// Order is a set of results of a comparison, such as Less|Equal. A step succeeds if the result is
// one of them.
type Order byte

// The results: the property is less than, equal to or greater than the step's revision or value. Not
// negates the outcome of the whole step. So a client that found a comparison to be false can make a
// transaction depend on its still being false.
const (
	Less Order = 1 << iota
	Equal
	Greater
	Not
)

// includes reports whether o contains result, which is -1, 0 or 1 as from cmp.Compare.
func (o Order) includes(result int) bool { return o>>(result+1)&1 == 1 }

// isComparison reports whether the fields of a Compare or CompareRange step form a valid comparison.
func (s *Step) isComparison() bool {
	if results := s.Is &^ Not; results == 0 || results >= Less|Equal|Greater || s.Rev < 0 {
		return false
	}
	switch s.Of {
	case Rev, Created, Writes:
		return len(s.Value) == 0
	case Value:
		return s.Rev == 0
	case Files:
		return s.Kind == CompareRange && len(s.Value) == 0
	}
	return false
}

// holds reports whether a Compare, CompareRange or DelRange succeeds in the newest tree. The path
// of a Compare must not be a directory.
func (s *Step) holds(v View) (holds bool) {
	switch s.Kind {
	case Compare:
		holds = s.holdsFor(v.versionOf(s.Path))
	case CompareRange:
		holds = s.holdsInRange(v)
	case DelRange:
		holds = s.Rev == Clobber || !v.hasNewer(s.Range(), s.Rev)
	}
	return holds != (s.Is&Not != 0)
}

// holdsFor reports whether the step's comparison succeeds for the file f, which may be missing. It
// ignores the flag Not, which Step.holds applies.
func (s *Step) holdsFor(f *version) bool {
	var number int64
	switch {
	case s.Of == Value && !f.isFile():
		return false
	case s.Of == Value:
		value := f.record().value()
		work.Count(work.Bytes(min(len(value), len(s.Value))))
		return s.Is.includes(bytes.Compare(value, s.Value))
	case !f.isFile():
	case s.Of == Rev:
		number = f.seqn
	case f.created == 0:
		return false
	case s.Of == Created:
		number = f.created
	case s.Of == Writes:
		number = f.writes()
	}
	return s.Is.includes(cmp.Compare(number, s.Rev))
}

// holdsInRange reports whether the step's comparison succeeds for every file in its range. An empty
// range is compared like a single missing file. If s.Of is Files, it compares the number of files
// instead. It ignores the flag Not. v must show the newest tree.
func (s *Step) holdsInRange(v View) bool {
	r := s.Range()
	switch is := s.Is &^ Not; {
	case s.Of == Files:
		return s.Is.includes(cmp.Compare(int64(v.countFiles(r)), s.Rev))
	case s.Of == Rev && is == Less|Equal:
		return !v.hasNewer(r, s.Rev)
	case s.Of == Rev && is == Less:
		return s.Rev > 0 && !v.hasNewer(r, s.Rev-1)
	}

	some := false
	all := v.holdsForAll(r, func(f *version) bool {
		some = true
		return s.holdsFor(f)
	})
	return all && (some || s.holdsFor(nil))
}

// Range returns the range of a CompareRange or DelRange.
func (s *Step) Range() Range { return Range{Dir: s.Path, From: s.From, To: s.To} }

// recordValue returns the part of the step's record after the path and the fields. For a Set that
// is the value. The others have these parts, in this order:
//
//	Compare, CompareRange   Of and Is, a byte each
//	CompareRange, DelRange  From and To, each after its length as a uvarint
//	Compare, CompareRange   the value
func (s *Step) recordValue() []byte {
	if s.Kind <= Del {
		return s.Value
	}
	b := make([]byte, 0, 2+2*binary.MaxVarintLen16+len(s.From)+len(s.To)+len(s.Value))
	if s.Kind != DelRange {
		b = append(b, byte(s.Of), byte(s.Is))
	}
	if s.Kind != Compare {
		b = appendSized(appendSized(b, s.From), s.To)
	}
	return append(b, s.Value...)
}

// setRecordValue is the inverse of recordValue. ok is false if b is not a valid encoding.
func (s *Step) setRecordValue(b []byte) (ok bool) {
	if s.Kind > Del && s.Kind != DelRange {
		if len(b) < 2 {
			return false
		}
		s.Of, s.Is, b = Property(b[0]), Order(b[1]), b[2:]
	}
	if s.Kind > Compare {
		from, rest, _ := cutSized(b)
		to, rest, ok := cutSized(rest) // fails, too, if from is missing
		if !ok {
			return false
		}
		s.From, s.To, b = asString(from), asString(to), rest
	}
	s.Value = b
	return s.Kind != DelRange || len(b) == 0
}
