package store

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
)

// MaxSteps is the maximum number of steps of a transaction. Its values may have MaxValue bytes
// in total.
const MaxSteps = 512

// Step is one step of a transaction.
type Step struct {
	Kind  StepKind
	Path  string // the file, or the directory for a CompareRange or DelRange
	Value []byte // the value to set, or to compare with
	Rev   int64  // the revision or number for the comparison; see StepKind

	// Fields of a Set, Del or DelRange say more about the change, such as its author. They are a message
	// of protocol buffers. The store keeps them with the change, and does not read them. So a node need
	// not know all fields.
	Fields []byte

	// Persistent is for a Set. It deletes the link of the file, so that the file outlives its session or
	// TTL, if it has one. A link that the same transaction writes stays.
	Persistent bool

	Of       Property // the property that a Compare or CompareRange compares with Rev or Value
	Is       Order    // the results of the comparison for which the step succeeds
	From, To string   // the bounds of a CompareRange or DelRange: see Range
}

// StepKind is the kind of a step.
type StepKind byte

// The kinds of steps. Set and Del treat Rev as EncodeSet and EncodeDel do. Transactions with Compare,
// CompareRange or DelRange need format 1.
const (
	// Check requires that the file has exactly the revision Rev. If Rev is Missing, the file must not
	// exist. If Rev is Clobber, the file must exist.
	Check StepKind = iota
	Set
	Del
	Compare      // compares a property of the file with Rev or Value
	CompareRange // like Compare, for each file of a range
	DelRange     // deletes all files of a range; like Del, it fails if one is newer than Rev
)

// IsCheck reports whether a step changes nothing.
func (k StepKind) IsCheck() bool { return k == Check || k == Compare || k == CompareRange }

// StepError is the error of one step of a transaction, counted from 0.
type StepError struct {
	Step int
	Err  error
}

// Error counts steps from 1, for people.
func (e *StepError) Error() string { return fmt.Sprintf("step %d: %v", e.Step+1, e.Err) }

// Unwrap returns the error of the step.
func (e *StepError) Unwrap() error { return e.Err }

// EncodeTxn returns the mutation that applies all steps at one revision, or none of them. Each step
// is checked against the tree before the transaction. So a transaction cannot turn a file into a
// directory, or a directory into a file. Each path can be set or deleted once.
//
// Errors: ErrTxnSteps, ErrTxnNames, and ErrValueTooLarge for all values together; or a *StepError
// with ErrBadPath, ErrValueTooLarge, ErrBadStep, or ErrNotDir for a set below another one. With
// more than MaxStepsOfFormat0 steps or MaxValueOfFormat0 bytes, the transaction needs at least format 1.
func EncodeTxn(steps []Step) ([]byte, error) {
	if len(steps) == 0 || len(steps) > MaxSteps {
		return nil, fmt.Errorf("%w: %d", ErrTxnSteps, len(steps))
	}
	return encodeCheckedTxn(steps)
}

// MaxChecks is the number of checks that a node may add to a client's transaction beyond the usual limit
// on steps: see encodeCheckedTxn.
const MaxChecks = 16

// maxStepsIn returns the maximum number of steps in a mutation of the given format, including the checks
// that a node adds.
func maxStepsIn(format int) int {
	switch format {
	case 0:
		return MaxStepsOfFormat0
	case 1:
		return MaxSteps + 1 // room for one check that a node adds
	}
	return MaxSteps + MaxChecks
}

// encodeCheckedTxn is like EncodeTxn, but has room for MaxChecks more steps, which a node adds as checks
// to a client's steps. With more than MaxSteps+1 steps, the transaction needs format 2. It gets the
// lowest format that it can have.
func encodeCheckedTxn(steps []Step) ([]byte, error) { return encodeTxnWithHead(nil, steps) }

// encodeTxnWithHead returns a copy of head, followed by the transaction.
func encodeTxnWithHead(head []byte, steps []Step) ([]byte, error) {
	size, values, format := len(head)+maxFormatLen+1, 0, 0
	for i := range steps {
		needs, err := steps[i].check()
		if err != nil {
			return nil, &StepError{i, err}
		}
		size += len(steps[i].Path) + len(steps[i].Fields) + len(steps[i].Value) + 2*binary.MaxVarintLen64
		values += len(steps[i].Value)
		format = max(format, needs)
	}

	if values > MaxValueOfFormat0 {
		format = max(format, 1)
	}
	for format < Format && len(steps) > maxStepsIn(format) {
		format++
	}

	b := append(appendFormat(append(make([]byte, 0, size), head...), format), formTxn)
	begin := len(b)
	for i := range steps {
		b = steps[i].append(b)
	}

	// Decoding runs the checks that involve several steps.
	if _, err := decodeTxn(make([]op, 0, fewSteps), b[begin:], format); err != nil {
		return nil, err
	}
	if n := len(b) - len(head); n > maxMutation {
		return nil, fmt.Errorf("%w: a transaction of %d bytes, at most %d", ErrValueTooLarge, n, maxMutation)
	}
	return b, nil
}

// EncodeStep returns the mutation of a single Set or Del. It is smaller than a transaction, and
// quicker to apply.
func EncodeStep(s *Step) ([]byte, error) {
	if s.Kind != Set && (s.Kind != Del || len(s.Value) > 0 || s.Persistent) || len(s.Fields) > MaxFields {
		return nil, ErrBadStep
	}
	return encodeOne(s.recordKind(), s.Path, s.Fields, s.Value, s.Rev)
}

// DecodeSteps returns the changes and checks of a mutation. It is the inverse of EncodeTxn. For a
// single change it returns one step. Paths and values are parts of the mutation.
func DecodeSteps(mutation []byte) ([]Step, error) {
	d := decodeMutation(mutation)
	if d.err != nil {
		return nil, d.err
	}
	ops := d.ops()
	steps := make([]Step, len(ops))
	for i, o := range ops {
		steps[i], _ = o.toStep()
	}
	return steps, nil
}

// toStep converts o to a Step. ok is false if o's record does not encode a step.
func (o *op) toStep() (s Step, ok bool) {
	r := o.rec
	kind := slices.Index(recordKinds[:], r.kind())
	if kind < 0 {
		return s, false
	}
	s = Step{Kind: StepKind(kind), Path: o.path, Rev: o.rev, Fields: r.fields(), Persistent: r.isPersistent()}
	ok = s.setRecordValue(r.value())
	return s, ok
}

// recordKinds has the kind of record for each kind of step.
var recordKinds = [...]byte{
	Check:        kindCheck,
	Set:          kindSet,
	Del:          kindDel,
	Compare:      kindCompare,
	CompareRange: kindCompareRange,
	DelRange:     kindDelRange,
}

// recordKind returns the kind of the step's record, including the flag for s.Persistent.
func (s *Step) recordKind() byte {
	if s.Persistent {
		return recordKinds[s.Kind] | persistent
	}
	return recordKinds[s.Kind]
}

// check returns the format that the step needs, or an error if the step is invalid.
func (s *Step) check() (format int, err error) {
	if s.Kind > DelRange || s.Persistent && s.Kind != Set || s.Kind.IsCheck() && len(s.Fields) > 0 ||
		len(s.Fields) > MaxFields ||
		len(s.Value) > 0 && (s.Kind == Check || s.Kind == Del || s.Kind == DelRange) {
		return 0, ErrBadStep
	}
	if format, err = formatOfRecord(recordKinds[s.Kind], s.Path); err != nil {
		return 0, err
	}
	if len(s.Fields) > 0 || s.Persistent || s.Kind > Del {
		format = max(format, 1)
	}
	if s.Kind == Check && s.Rev < Clobber {
		return 0, fmt.Errorf("%w: revision %d", ErrBadStep, s.Rev)
	}
	return format, s.checkArgs(format)
}

// checkArgs returns an error if the step has an invalid comparison, or a range that is invalid in the
// given format.
func (s *Step) checkArgs(format int) error {
	if (s.Kind == Compare || s.Kind == CompareRange) && !s.isComparison() {
		return fmt.Errorf("%w: bad comparison", ErrBadStep)
	}
	if s.Kind == CompareRange || s.Kind == DelRange {
		return s.Range().check(format)
	}
	return nil
}

// append appends the encoded step: the length of the rest, the revision, the record.
func (s *Step) append(b []byte) []byte {
	value := s.recordValue()
	b = binary.AppendUvarint(b, uint64(varintLen(s.Rev)+recordSize(s.Path, s.Fields, value)))
	return appendRecord(binary.AppendVarint(b, s.Rev), s.recordKind(), s.Path, s.Fields, value)
}

// fewSteps is the initial capacity for decoded steps. It suffices for the most frequent transactions: a
// user's write, and a session's renewal.
const fewSteps = 4

// copyChanges copies the records that the store may keep, so that one kept record does not keep its
// whole transaction in memory. size is the length of the transaction. A record that makes up nearly all
// of it is not copied, such as a user's single write with a few checks. The consensus log and the tree
// then share one value.
func copyChanges(steps []op, size int) {
	for i := range steps {
		if o := &steps[i]; o.rec.kind() != kindCheck && len(o.rec)+len(o.rec)/10 < size {
			o.rec = slices.Clip(slices.Clone(o.rec))
			o.path = o.rec.path()
		}
	}
}

// decodeTxn decodes the steps of a transaction of the given format. b is the part after the form byte.
// It appends to steps, which must be empty. The records share memory with b.
func decodeTxn(steps []op, b []byte, format int) ([]op, error) {
	values, names := 0, 0
	for len(b) > 0 {
		step, rest, ok := cutSized(b)
		if !ok {
			return nil, ErrBadMutation
		}
		if len(steps) == maxStepsIn(format) {
			if format == 0 {
				return nil, plainSteps{}
			}
			return nil, ErrTxnSteps
		}

		o, err := decodeStep(step, format, kindDelRange)
		if err != nil {
			return nil, &StepError{len(steps), err}
		}

		if len(steps) == cap(steps) {
			steps = slices.Grow(steps, countSteps(b))
		}
		steps, b = append(steps, o), rest
		if values += len(o.rec.value()); values > maxValueIn(format) {
			return nil, ErrValueTooLarge
		}
		if names += nameCount(o.path); names > MaxTxnNames {
			return nil, ErrTxnNames
		}
	}

	if len(steps) == 0 {
		return nil, plainSteps{}
	}
	return steps, checkApart(steps)
}

// countSteps returns how many encoded steps b has, up to the most of any transaction.
func countSteps(b []byte) (n int) {
	for ok := true; ok && len(b) > 0 && n < MaxSteps+MaxChecks; n++ {
		_, b, ok = cutSized(b)
	}
	return n
}

// checkApart returns an error if two steps write the same path, or if one sets a file where another one
// needs a directory or deletes a range. Without such conflicts each step can be checked on its own.
func checkApart(steps []op) error {
	writes := make([]int, 0, len(steps))
	for i := range steps {
		if steps[i].rec.changesFile() {
			writes = append(writes, i)
		}
	}

	slices.SortFunc(writes, func(a, b int) int { return compareNames(steps[a].path, steps[b].path) })
	for i := range steps {
		if steps[i].rec.kind() == kindDelRange {
			if err := checkOutside(steps, i, writes); err != nil {
				return err
			}
		}
	}

	above := -1 // the index of the latest set step; any paths below its path sort directly after it
	for k, i := range writes {
		if k > 0 && steps[i].path == steps[writes[k-1]].path {
			return &StepError{max(i, writes[k-1]), errWrittenTwice}
		}
		if steps[i].rec.kind() != kindSet {
			continue
		}
		if above >= 0 && strings.HasPrefix(steps[i].path, dirPrefix(steps[above].path)) {
			return &StepError{i, ErrNotDir}
		}
		above = i
	}
	return nil
}

// checkOutside returns an error if one of the writes, which are sorted by their paths, sets a file
// that step i, a deletion of a range, would delete.
func checkOutside(steps []op, i int, writes []int) error {
	s, _ := steps[i].toStep()
	r := s.Range()
	first, _ := slices.BinarySearchFunc(writes, dirPrefix(r.Dir)+r.From, func(k int, from string) int {
		return compareNames(steps[k].path, from)
	})
	for _, k := range writes[first:] {
		path := steps[k].path
		isInside := r.Contains(path)
		if !isInside && !ctl.Contains(path) {
			// The paths of a range are adjacent in writes, apart from those below /ctl, so the range has
			// ended.
			return nil
		}
		if isInside && steps[k].rec.kind() == kindSet {
			return &StepError{max(i, k), errWrittenTwice}
		}
	}
	return nil
}

var errWrittenTwice = fmt.Errorf("%w: the path is written twice", ErrBadStep)

// compareNames orders paths name by name, so the paths below a directory follow it directly.
func compareNames(a, b string) int {
	n, i := min(len(a), len(b)), 0
	for i+8 <= n && a[i:i+8] == b[i:i+8] { // neighbours share a long prefix
		i += 8
	}
	for ; i < n; i++ {
		switch x, y := a[i], b[i]; {
		case x == y:
		case x == '/':
			return -1
		case y == '/':
			return 1
		default:
			return int(x) - int(y)
		}
	}
	return len(a) - len(b)
}
