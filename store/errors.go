package store

import "errors"

// Revisions with a special meaning.
const (
	Clobber int64 = -1 // as the condition of a write: any revision, or a missing file
	Missing int64 = 0  // as the result of a read: the file does not exist
	Dir     int64 = -2 // as the result of a read: the path is a directory
)

// Limits in bytes.
const (
	MaxValue  = 2 << 20 // a value, or all values of a transaction
	MaxPath   = 4096    // the longest path or glob
	MaxFields = 1024    // the largest metadata of a change: see Step.Fields

	// maxMutation keeps a mutation small enough for one frame between nodes, which holds 4 MiB. Only
	// transactions with hundreds of very long paths reach it.
	maxMutation = 4<<20 - 64<<10
)

// The limits of a mutation of format 0. A mutation that exceeds them needs format 1.
const (
	MaxValueOfFormat0 = 1 << 20 // bytes of a value, or of all values of a transaction
	MaxStepsOfFormat0 = 128     // steps in a transaction
)

// maxValueIn returns the maximum size of the values of a mutation of that format.
func maxValueIn(format int) int {
	if format == 0 {
		return MaxValueOfFormat0
	}
	return MaxValue
}

// Limits on the number of names (path components). A name costs more than its bytes, because the store
// keeps the path of each parent directory.
const (
	MaxNames    = 128  // names in one path
	MaxTxnNames = 4096 // names in all paths of a transaction together
)

// Use errors.Is to compare errors.
var (
	ErrTooLate       = errors.New("too late")             // a revision below the kept history, or in a Gap
	ErrFuture        = errors.New("revision not reached") // a revision above the applied one
	ErrBadPath       = errors.New("bad path")             // an invalid path or glob
	ErrNotDir        = errors.New("not a directory")      // a file is in the place of a parent directory
	ErrIsDir         = errors.New("is a directory")       // a write to a directory
	ErrNoEnt         = errors.New("no such file or directory")
	ErrRange         = errors.New("out of range")    // no entry or match at that offset
	ErrRevMismatch   = errors.New("rev mismatch")    // the condition of a write, a check or a comparison has failed
	ErrValueTooLarge = errors.New("value too large") // a value, its fields or a transaction exceeds a limit
	ErrBadMutation   = errors.New("bad mutation")    // invalid encoding
	ErrQuota         = errors.New("over quota")      // see QuotaError
	ErrTxnSteps      = errors.New("a transaction has 1 to 512 steps")
	ErrTxnNames      = errors.New("a transaction's paths have 4096 names at most")
	ErrBadStep       = errors.New("bad step")       // an invalid step of a transaction
	ErrBadSnapshot   = errors.New("bad snapshot")   // the files cannot form a tree
	ErrBadConfig     = errors.New("bad config")     // a value in Config is out of range
	ErrRepeated      = errors.New("repeated write") // an earlier attempt was applied: see Store.Outcome
	ErrStaleStamp    = errors.New("stale stamp")    // the store cannot tell whether an earlier attempt was applied
	ErrClosed        = errors.New("watch closed")
)

// plainSteps is the variant of ErrTxnSteps for a mutation of format 0. Its text must not change, because
// all releases have to write the same text to ctl.Err.
type plainSteps struct{}

func (plainSteps) Error() string        { return "a transaction has 1 to 128 steps" }
func (plainSteps) Is(target error) bool { return target == ErrTxnSteps }
