package peer

import (
	"cmp"
	"errors"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// codeOf returns the number by which consensus carries the result of a mutation, also from the node
// that applied it to the node that forwarded it. For a transaction, the bits above codeBits hold
// the number of the step, from 1.
func codeOf(err error) int32 {
	if err == nil {
		return 0
	}
	if at, ok := errors.AsType[*store.StepError](err); ok {
		return plainCode(at.Err) | int32(at.Step+1)<<codeBits
	}
	return plainCode(err)
}

const codeBits = 8

// codedErrors are the errors of the store that have a code. All others become store.ErrBadMutation.
var codedErrors = map[proto.Response_Err]error{
	proto.Response_REV_MISMATCH: store.ErrRevMismatch,
	proto.Response_ISDIR:        store.ErrIsDir,
	proto.Response_NOTDIR:       store.ErrNotDir,
	proto.Response_BAD_PATH:     store.ErrBadPath,
}

func plainCode(err error) int32 {
	for code, coded := range codedErrors {
		if errors.Is(err, coded) {
			return int32(code)
		}
	}
	return int32(proto.Response_OTHER)
}

// errorOf returns the result for a code, which may come from another node.
func errorOf(code int32) error {
	if code == 0 {
		return nil
	}
	err := cmp.Or(codedErrors[proto.Response_Err(code&(1<<codeBits-1))], store.ErrBadMutation)
	if step := code >> codeBits; step > 0 {
		return &store.StepError{Step: int(step) - 1, Err: err}
	}
	return err
}
