package store

import (
	"go/ast"
	"go/parser"
	"go/token"
	"testing"

	"github.com/bmizerany/assert"
)

// carriedErrors are the errors of the store that have a code of their own.
var carriedErrors = map[string]error{
	"ErrRevMismatch": ErrRevMismatch, "ErrIsDir": ErrIsDir, "ErrNotDir": ErrNotDir,
	"ErrBadPath": ErrBadPath, "ErrBadMutation": ErrBadMutation,
	"ErrRepeated": ErrRepeated, "ErrStaleStamp": ErrStaleStamp,
}

// otherErrors are the errors of the store that need no code. Nodes check the size and the steps of
// a mutation before they propose it, and no mutation causes the remaining errors.
var otherErrors = map[string]bool{
	"ErrValueTooLarge": true, "ErrTxnSteps": true, "ErrTxnNames": true, "ErrBadStep": true,
	"ErrTooLate": true, "ErrFuture": true, "ErrNoEnt": true, "ErrRange": true, "ErrQuota": true,
	"ErrBadSnapshot": true, "ErrBadConfig": true, "ErrClosed": true,
}

func TestCodes(t *testing.T) {
	for code, err := range map[int32]error{5: ErrRevMismatch, 6: ErrBadPath, 20: ErrNotDir, 21: ErrIsDir, 127: ErrBadMutation} {
		assert.Equal(t, code, ResultCode(err)) // as released nodes send it
	}
	assert.Equal(t, nil, ResultOf(ResultCode(nil)))
	for _, err := range carriedErrors {
		assert.Equal(t, err, ResultOf(ResultCode(err)))
		for _, step := range []int{0, 1, 127} {
			got := ResultOf(ResultCode(&StepError{Step: step, Err: err}))
			assert.Equal(t, &StepError{Step: step, Err: err}, got)
		}
	}
	for _, code := range []int32{-1, -1 << 31, 1<<31 - 1} {
		assert.T(t, ResultOf(code) != nil)
	}
}

// TestEachStoreErrorHasACode fails for a new error of the store. Without a code, clients would get
// "bad mutation" instead.
func TestEachStoreErrorHasACode(t *testing.T) {
	f, err := parser.ParseFile(token.NewFileSet(), "errors.go", nil, parser.SkipObjectResolution)
	assert.Equal(t, nil, err)
	found := 0
	for _, decl := range f.Decls {
		vars, ok := decl.(*ast.GenDecl)
		if !ok || vars.Tok != token.VAR {
			continue
		}
		for _, spec := range vars.Specs {
			for _, name := range spec.(*ast.ValueSpec).Names {
				found++
				if carriedErrors[name.Name] == nil && !otherErrors[name.Name] {
					t.Errorf("%s is new. If a mutation can cause it, add it to codedErrors and carriedErrors; otherwise to otherErrors",
						name)
				}
			}
		}
	}
	assert.Equal(t, len(carriedErrors)+len(otherErrors), found)
}
