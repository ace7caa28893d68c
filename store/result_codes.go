package store

import (
	"cmp"
	"errors"
)

// ResultCode returns the number for a result of Apply. Nodes send it to each other, for forwarded
// writes and in the table of outcomes. For a transaction, the bits above codeBits hold the number
// of the step, from 1.
func ResultCode(err error) int32 {
	if err == nil {
		return 0
	}
	if at, ok := errors.AsType[*StepError](err); ok {
		return plainCode(at.Err) | int32(at.Step+1)<<codeBits
	}
	return plainCode(err)
}

const (
	codeBits  = 8
	codeOther = 127 // for any error that is not in codedErrors; it decodes as ErrBadMutation
)

// codedErrors are the errors that have a code. The codes never change.
var codedErrors = map[int32]error{
	5:  ErrRevMismatch,
	6:  ErrBadPath,
	20: ErrNotDir,
	21: ErrIsDir,
	64: ErrRepeated,
	65: ErrStaleStamp,
}

func plainCode(err error) int32 {
	for code, coded := range codedErrors {
		if errors.Is(err, coded) {
			return code
		}
	}
	return codeOther
}

// ResultOf returns the result for a ResultCode, which may come from another node.
func ResultOf(code int32) error {
	if code == 0 {
		return nil
	}
	err := cmp.Or(codedErrors[code&(1<<codeBits-1)], ErrBadMutation)
	if step := code >> codeBits; step > 0 {
		return &StepError{Step: int(step) - 1, Err: err}
	}
	return err
}
