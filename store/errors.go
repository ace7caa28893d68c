package store

import "errors"

// Revisions with a special meaning.
const (
	Clobber int64 = -1 // in a write: any revision, or none
	Missing int64 = 0  // from a read: there is no file
	Dir     int64 = -2 // from a read: the path is a directory
)

// Limits in bytes.
const (
	LargestValue = 2 << 20
	MaxPath      = 4096 // of a path, and of a glob
	MaxFields    = 1024 // of the fields of a change

	// maxMutation is less than a frame between nodes, which is 4 MiB. Only transactions with
	// hundreds of very long paths reach it.
	maxMutation = 4<<20 - 64<<10
)

// What each release accepts. Mutations that exceed these limits need format 1, and are still below
// LargestValue and MostSteps.
const (
	MaxValue = 1 << 20 // bytes of a value, or of all values of a transaction
	MaxSteps = 128     // of a transaction
)

// maxValueIn returns the maximum size of the values of a mutation of that format.
func maxValueIn(format int) int {
	if format == 0 {
		return MaxValue
	}
	return LargestValue
}

// Limits in names. A name costs more than its bytes, because the store keeps the path of each
// parent directory.
const (
	MaxNames    = 128  // of a path
	MaxTxnNames = 4096 // in total, for the paths of a transaction
)

// Use errors.Is to compare errors.
var (
	ErrTooLate       = errors.New("too late")             // a revision below the kept history
	ErrFuture        = errors.New("revision not reached") // a revision above the applied one
	ErrBadPath       = errors.New("bad path")             // also of a glob
	ErrNotDir        = errors.New("not a directory")      // a file is in the place of a parent directory
	ErrIsDir         = errors.New("is a directory")       // a write to a directory
	ErrNoEnt         = errors.New("no such file or directory")
	ErrRange         = errors.New("out of range")    // no entry or match at that offset
	ErrRevMismatch   = errors.New("rev mismatch")    // the file is newer than a conditional write allows
	ErrValueTooLarge = errors.New("value too large") // above LargestValue
	ErrBadMutation   = errors.New("bad mutation")    // invalid encoding
	ErrQuota         = errors.New("over quota")      // see QuotaError
	ErrTxnSteps      = errors.New("a transaction has 1 to 512 steps")
	ErrTxnNames      = errors.New("a transaction's paths have 4096 names at most")
	ErrBadStep       = errors.New("bad step")       // an invalid step of a transaction
	ErrBadSnapshot   = errors.New("bad snapshot")   // the files cannot form a tree
	ErrBadConfig     = errors.New("bad config")     // a value in Config is out of range
	ErrRepeated      = errors.New("repeated write") // an earlier attempt was applied: see Store.Outcome
	ErrStaleStamp    = errors.New("stale stamp")    // the store cannot know whether one was
	ErrClosed        = errors.New("watch closed")
)

// plainSteps is ErrTxnSteps for a mutation without a format. All releases write the same text to
// ctl.Err.
type plainSteps struct{}

func (plainSteps) Error() string        { return "a transaction has 1 to 128 steps" }
func (plainSteps) Is(target error) bool { return target == ErrTxnSteps }
