package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"unsafe"
)

// The first byte of a mutation is its form, which says what the remaining bytes are.
const (
	formNop byte = 1 + iota // nothing follows
	formOne                 // the expected revision as a varint, then one record
	formTxn                 // for each step: the length of the rest of the step, a revision, a record
	// formNumbered is followed by the format that the tree must have, as a uvarint, and then by a
	// mutation of formOne or formTxn.
	formNumbered
	formIdentified // a WriteID, then a mutation of another form
)

// EncodeSet returns the mutation that sets path to value if the file's revision is at most rev. If
// rev is Clobber it always sets it. Errors: ErrBadPath, ErrValueTooLarge.
func EncodeSet(path string, value []byte, rev int64) ([]byte, error) {
	return encodeOne(kindSet, path, nil, value, rev)
}

// EncodeDel returns the mutation that deletes path if the file's revision is at most rev. If rev is
// Clobber it always deletes it. Error: ErrBadPath.
func EncodeDel(path string, rev int64) ([]byte, error) {
	return encodeOne(kindDel, path, nil, nil, rev)
}

// EncodeNop returns the mutation that changes nothing, but uses a revision.
func EncodeNop() []byte { return []byte{formNop} }

// encodeOne encodes a mutation with a single change. The buffer has hardly any spare capacity, because
// the store keeps it.
func encodeOne(kind byte, path string, fields, value []byte, rev int64) ([]byte, error) {
	format, err := formatOfRecord(kind&^persistent, path)
	if err != nil {
		return nil, err
	}

	if len(fields) > 0 || len(value) > MaxValueOfFormat0 || kind&persistent != 0 {
		format = max(format, 1)
	}
	if len(value) > MaxValue {
		return nil, fmt.Errorf("%w: %d bytes, at most %d", ErrValueTooLarge, len(value), MaxValue)
	}

	var few [maxFormatLen + 1 + binary.MaxVarintLen64]byte
	head := binary.AppendVarint(append(appendFormat(few[:0], format), formOne), rev)
	b := append(make([]byte, 0, len(head)+recordSize(path, fields, value)), head...)
	return appendRecord(b, kind, path, fields, value), nil
}

// op is one change or check. For a nop or a transaction, decoded.op has no record.
type op struct {
	rec  record
	path string // shares its memory with rec
	rev  int64
}

// decoded is a decoded mutation.
type decoded struct {
	op     op
	steps  []op // set only for a transaction
	format int  // the format that the mutation needs
	err    error
}

// decodeMutation decodes any bytes, which may come from an untrusted source. It allocates memory
// only for the list of a transaction's steps.
func decodeMutation(b []byte) (d decoded) {
	format, plain, ok := cutFormat(b)
	d.format = format
	switch {
	case !ok || format > Format || len(plain) == 0:
		d.err = ErrBadMutation
	case format == 0 && len(plain) == 1 && plain[0] == formNop:
	case plain[0] == formOne:
		d.op, d.err = decodeStep(plain[1:], format, kindDel)
	case plain[0] == formTxn:
		d.steps, d.err = decodeTxn(make([]op, 0, fewSteps), plain[1:], format)
	default:
		d.err = ErrBadMutation
	}
	return d
}

// ops returns the steps of a transaction, or the only change of another mutation.
func (d *decoded) ops() []op {
	if d.op.rec != nil {
		return []op{d.op}
	}
	return d.steps
}

// decodeStep decodes a revision and a record in a mutation of the given format. It rejects a record
// whose kind is above lastKind.
func decodeStep(b []byte, format int, lastKind byte) (op, error) {
	rev, n := binary.Varint(b)
	if n <= 0 || n != varintLen(rev) {
		return op{}, ErrBadMutation
	}
	r := record(b[n:])
	path, value, ok := r.split()
	if !ok || r.kind() > lastKind || len(r) != recordSize(path, r.fields(), value) ||
		r[0]&kindBits != 0 && (format == 0 || !r.canHaveBits()) {
		return op{}, ErrBadMutation
	}

	o := op{r[:len(r):len(r)], path, rev}
	switch kind := r.kind(); {
	case kind == kindSet:
	case (kind == kindDel || kind == kindCheck) && len(value) == 0:
	case format > 0 && kind > kindCheck:
		if s, ok := o.toStep(); !ok {
			return op{}, ErrBadMutation
		} else if err := s.checkArgs(format); err != nil {
			return op{}, err
		}
	default:
		return op{}, ErrBadMutation
	}

	if len(value) > maxValueIn(format) {
		return op{}, ErrValueTooLarge
	}
	if len(path) > MaxPath || !isPath(path, format) || nameCount(path) > MaxNames {
		return op{}, ErrBadPath
	}
	if r.kind() == kindCheck && rev < Clobber {
		return op{}, ErrBadStep
	}
	return o, nil
}

// varintLen returns the length of the shortest varint for x. Decoding rejects longer forms, so that each
// mutation has exactly one encoding.
func varintLen(x int64) int {
	var b [binary.MaxVarintLen64]byte
	return binary.PutVarint(b[:], x)
}

func uvarintLen(x int) int { return (bits.Len(uint(x)|1) + 6) / 7 }

// cutSized splits b into a part that is prefixed with its length as a uvarint, and the rest. ok is false
// if b does not begin with such a part.
func cutSized(b []byte) (part, rest []byte, ok bool) {
	if len(b) > 0 && b[0] < 0x80 && int(b[0]) < len(b) { // most lengths have one byte
		end := 1 + int(b[0])
		return b[1:end:end], b[end:], true
	}
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) || n != uvarintLen(int(size)) {
		return nil, nil, false
	}
	end := n + int(size)
	return b[n:end:end], b[end:], true
}

// appendSized is the inverse of cutSized.
func appendSized[T string | []byte](b []byte, part T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}

// A record is the encoding of one change: a kind, the length of the path as a uvarint, the path,
// and the value up to the end. If the kind has the bit withFields, the length of the fields and the
// fields come before the value: see Step.Fields. The store keeps a record as a part of its
// mutation. It copies neither path nor value, and never modifies them.
type record []byte

// The kinds of a record. kindDir and kindGone are never in a mutation. They record when a
// directory appeared and disappeared, for reads at old revisions.
// kindCheck occurs in transactions, and never in the history.
const (
	kindSet byte = 1 + iota
	kindDel
	kindDir
	kindGone
	kindCheck

	// The following kinds need format 1, and occur only in transactions: see Step.recordValue.
	kindCompare
	kindCompareRange
	kindDelRange
)

// Flags that share a record's first byte with its kind.
const (
	withFields = 0x80
	persistent = 0x40 // flags a set that detaches the file from its session or TTL: see Step.Persistent

	kindBits = withFields | persistent
)

func makeRecord(kind byte, path string, fields, value []byte) record {
	return appendRecord(make([]byte, 0, recordSize(path, fields, value)), kind, path, fields, value)
}

// recordSize returns the length of a record.
func recordSize(path string, fields, value []byte) int {
	size := 1 + uvarintLen(len(path)) + len(path) + len(value)
	if len(fields) > 0 {
		size += uvarintLen(len(fields)) + len(fields)
	}
	return size
}

func appendRecord(b []byte, kind byte, path string, fields, value []byte) record {
	if len(fields) == 0 {
		b = appendSized(append(b, kind), path)
	} else {
		b = appendSized(append(b, kind|withFields), path)
		b = appendSized(b, fields)
	}
	return append(b, value...)
}

// split returns the path and the value, which are parts of the record. ok is false if the bytes are not
// a valid record.
func (r record) split() (path string, value []byte, ok bool) {
	if len(r) < 2 {
		return "", nil, false
	}
	size, n := uint64(r[1]), 1
	if size >= 0x80 {
		size, n = binary.Uvarint(r[1:])
	}
	if n <= 0 || size > uint64(len(r)-1-n) {
		return "", nil, false
	}

	end := 1 + n + int(size)
	if path = asString(r[1+n : end]); r[0] >= withFields {
		fields, value, ok := cutSized(r[end:len(r):len(r)])
		return path, value, ok && len(fields) > 0 && len(fields) <= MaxFields
	}
	return path, r[end:len(r):len(r)], true
}

func (r record) kind() byte { return r[0] &^ kindBits }

// changesFile reports whether the record sets or deletes one file.
func (r record) changesFile() bool { return r.kind() == kindSet || r.kind() == kindDel }

// isPersistent reports whether the record has the flag of Step.Persistent, which detaches the file from
// its session or TTL.
func (r record) isPersistent() bool { return r[0]&persistent != 0 }

// canHaveBits reports whether the record's flags are allowed for its kind. The record must have at least
// one flag.
func (r record) canHaveBits() bool {
	kind := r.kind()
	return kind == kindSet || !r.isPersistent() && (kind == kindDel || kind == kindDelRange)
}

// fields returns the fields of a valid record, or nil.
func (r record) fields() []byte {
	if r[0] < withFields {
		return nil
	}
	_, rest, _ := cutSized(r[1:]) // skip the path
	fields, _, _ := cutSized(rest)
	return fields
}

func (r record) path() string {
	path, _, _ := r.split()
	return path
}

func (r record) value() []byte {
	_, value, _ := r.split()
	return value
}

// asString converts b without a copy. This is safe because records never change.
func asString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// IsTxn reports whether a mutation is a transaction, whose errors name a step.
func IsTxn(mutation []byte) bool {
	_, plain, _ := cutFormat(mutation)
	return len(plain) > 0 && plain[0] == formTxn
}

// CheckSets calls check for each file that a mutation sets, and returns its first error. For a
// transaction that is a *StepError. The path and the value are parts of the mutation. Truncated
// mutations pass, because Apply rejects them. A form or kind that CheckSets does not know is
// ErrBadMutation, because it could set files without the check.
func CheckSets(mutation []byte, check func(path string, value []byte) error) error {
	_, plain, ok := cutFormat(mutation)
	if !ok || len(plain) > 0 && plain[0] != formNop && plain[0] != formOne && plain[0] != formTxn {
		return ErrBadMutation
	}
	return eachStep(mutation, func(o op, value []byte) error {
		switch kind := o.rec.kind(); {
		case kind == kindSet:
			return check(o.path, value)
		case !slices.Contains(recordKinds[:], kind):
			return ErrBadMutation
		}
		return nil
	})
}

// CheckRevs calls check for each revision on which a mutation depends, and returns its first error. For
// a transaction that is a *StepError. Truncated mutations pass, as in CheckSets.
func CheckRevs(mutation []byte, check func(rev int64) error) error {
	return eachStep(mutation, func(o op, _ []byte) error {
		if kind := o.rec.kind(); kind == kindCompare || kind == kindCompareRange {
			if s, ok := o.toStep(); !ok || s.Of != Rev && s.Of != Created {
				return nil // this comparison is not about a revision
			}
		}
		return check(o.rev)
	})
}

// eachStepIs reports whether a mutation has format 0, consists only of sets, deletions and checks of a
// revision, and satisfies the given predicate in each step. It ignores truncated steps, as CheckSets
// does.
func eachStepIs(mutation []byte, is func(path string, rev int64) bool) bool {
	return eachFileOpIs(mutation, func(o op) bool { return is(o.path, o.rev) })
}

// eachFileOpIs reports whether a mutation without a format or id prefix consists only of sets, deletions
// and revision checks of single files, and the predicate holds for each.
func eachFileOpIs(mutation []byte, is func(op) bool) bool {
	if len(mutation) == 0 || mutation[0] != formOne && mutation[0] != formTxn {
		return false
	}
	return nil == eachStep(mutation, func(o op, _ []byte) error {
		if !o.rec.changesFile() && o.rec.kind() != kindCheck || !is(o) {
			return errFound
		}
		return nil
	})
}

// EachFileStepIs reports whether a mutation consists only of sets, deletions and revision checks of
// single files, and the predicate holds for each. Unlike eachStepIs, it accepts every format that this
// release knows.
func EachFileStepIs(mutation []byte, is func(path string, rev int64) bool) bool {
	format, plain, _ := cutFormat(mutation)
	return format <= Format && eachStepIs(plain, is)
}

// EachFileUseIs reports whether a mutation of a known format consists only of sets, deletions and
// revision checks of single files, and the predicate holds for each. The predicate gets the step's path,
// and whether the step changes the file.
func EachFileUseIs(mutation []byte, is func(path string, changes bool) bool) bool {
	format, plain, _ := cutFormat(mutation)
	return format <= Format && eachFileOpIs(plain, func(o op) bool { return is(o.path, o.rec.changesFile()) })
}

// eachStep calls check for each step of a mutation, or for its only change, with the value of the
// record. It skips truncated steps, and checks nothing else. It returns the first error, for a
// transaction as a *StepError.
func eachStep(mutation []byte, check func(o op, value []byte) error) error {
	_, plain, _ := cutFormat(mutation)
	if len(plain) == 0 {
		return nil
	}

	switch form, rest := plain[0], plain[1:]; form {
	case formOne:
		return visitStep(rest, check)
	case formTxn:
		for i := 0; len(rest) > 0; i++ {
			var step []byte
			step, rest, _ = cutSized(rest)
			if err := visitStep(step, check); err != nil {
				return &StepError{i, err}
			}
		}
	}
	return nil
}

// visitStep decodes the step in b, and calls check with it. It ignores a malformed step.
func visitStep(b []byte, check func(o op, value []byte) error) error {
	if rev, n := binary.Varint(b); n > 0 {
		if path, value, ok := record(b[n:]).split(); ok {
			return check(op{b[n:], path, rev}, value)
		}
	}
	return nil
}

// EachChange calls note for each step of a mutation that can change a file, until note returns false.
// The path and the value of a step are parts of the mutation. EachChange skips the steps that it cannot
// decode, but does not check whether Apply would accept the mutation.
func EachChange(mutation []byte, note func(Step) bool) {
	_ = eachStep(mutation, func(o op, _ []byte) error {
		if s, ok := o.toStep(); ok && !s.Kind.IsCheck() && !note(s) {
			return errFound
		}
		return nil
	})
}

// MayChange reports whether a mutation sets or deletes a file below a directory. It leaves out the
// ranges of DelRange.
func MayChange(mutation []byte, dir string) bool {
	prefix := dirPrefix(dir)
	return MayChangeAny(mutation, func(path string) bool { return strings.HasPrefix(path, prefix) })
}

// MayChangeAny reports whether a mutation sets or deletes a file whose path matches. It leaves out
// the ranges of DelRange.
func MayChangeAny(mutation []byte, matches func(path string) bool) bool {
	return nil != eachStep(mutation, func(o op, _ []byte) error {
		if o.rec.changesFile() && matches(o.path) {
			return errFound
		}
		return nil
	})
}

var errFound = errors.New("found")
