package client

import "github.com/ha/doozer/proto"

// The steps in this file are for programs that change many files together, such as an index and its
// entries.

// Range is the files below a directory, at any depth. With From or To it is only those of the names
// n in the directory with From <= n < To, and what is below these. An empty To is no limit. The
// files below /ctl are in no range.
type Range struct{ Dir, From, To string }

// Property is a number that a transaction compares.
type Property int32

// The properties of a file. A missing file has 0 for each. Comparisons of Created and Writes fail
// if the cluster does not know them: see [File].
const (
	Revision = Property(proto.Step_REV)
	Created  = Property(proto.Step_CREATED) // the revision that created the file
	Writes   = Property(proto.Step_WRITES)  // the number of writes, including the creation
)

// Order is the results with which a comparison succeeds, such as Less|Equal.
type Order int32

// The results of a comparison: the file's property or value is less than, equal to or greater than the
// given one. With Not, as in Equal|Not, the step succeeds if it would fail without. So a transaction can
// require that a comparison is still false.
const (
	Less    = Order(proto.Step_LESS)
	Equal   = Order(proto.Step_EQUAL)
	Greater = Order(proto.Step_GREATER)
	Not     = Order(proto.Step_NOT)
)

// Compare makes the transaction fail with [ErrRevMismatch] unless a property of the file compares
// with n as wanted.
func (t *Txn) Compare(path string, of Property, is Order, n int64) *Txn {
	return t.addStep(proto.Step_COMPARE, path, n, nil).compare(proto.Step_Property(of), is)
}

// CompareValue is Compare for the value of a file, byte by byte. It fails for a missing file.
func (t *Txn) CompareValue(path string, is Order, value []byte) *Txn {
	return t.addStep(proto.Step_COMPARE, path, 0, value).compare(proto.Step_VALUE, is)
}

// CompareRange is Compare for each file of a range. A range without files counts as one missing
// file.
func (t *Txn) CompareRange(r Range, of Property, is Order, n int64) *Txn {
	return t.addRange(proto.Step_COMPARE_RANGE, r, n).compare(proto.Step_Property(of), is)
}

// CompareRangeValue is CompareValue for each file of a range. It fails for a range without files.
func (t *Txn) CompareRangeValue(r Range, is Order, value []byte) *Txn {
	t.addRange(proto.Step_COMPARE_RANGE, r, 0)
	t.steps[len(t.steps)-1].Value = value
	return t.compare(proto.Step_VALUE, is)
}

// CheckRange makes the transaction fail with [ErrRevMismatch] if a file of the range was created,
// changed or deleted since revision rev, at which the range had that many files. So the transaction
// can depend on a list of files that was read before. CheckRange adds two steps.
func (t *Txn) CheckRange(r Range, rev int64, files int) *Txn {
	t.CompareRange(r, Revision, Less|Equal, rev)
	return t.addRange(proto.Step_COMPARE_RANGE, r, int64(files)).compare(proto.Step_FILES, Equal)
}

// DelRange deletes all files of a range, however many they are. No file may be newer than rev, unless
// rev is [Clobber]. [Txn.CheckRange] also notices deletions. No other step may set a file in the range.
func (t *Txn) DelRange(r Range, rev int64) *Txn {
	return t.addRange(proto.Step_DEL_RANGE, r, rev)
}

func (t *Txn) addRange(kind proto.Step_Kind, r Range, rev int64) *Txn {
	t.addStep(kind, r.Dir, rev, nil)
	s := t.steps[len(t.steps)-1]
	s.From, s.To = &r.From, &r.To
	return t
}

// compare sets the property and the accepted results of the last step, which is a comparison.
func (t *Txn) compare(of proto.Step_Property, is Order) *Txn {
	s := t.steps[len(t.steps)-1]
	s.Of, s.Is = &of, new(int32(is))
	return t
}
