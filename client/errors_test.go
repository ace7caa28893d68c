package client

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/proto"
)

// TestErrorsOfSteps checks that an error matches also if it is about a step of a transaction.
func TestErrorsOfSteps(t *testing.T) {
	for _, c := range []struct {
		detail  string
		matches error
	}{
		{"permission denied", ErrPermission},
		{"step 2: permission denied", ErrPermission},
		{"step 12: over quota: /a has 3 files", ErrQuota},
		{"step 1", ErrOther},
	} {
		err := &Error{Code: proto.Response_OTHER, Detail: c.detail}
		assert.T(t, errors.Is(err, c.matches), c.detail)
		assert.T(t, !errors.Is(err, ErrFull), c.detail)
	}
}

func TestErrorsMatchByReason(t *testing.T) {
	all := []*Error{
		ErrOutcomeUnknown, ErrNotDurable, ErrNoQuorum, ErrFull, ErrQuota, ErrPermission, ErrNoJournals,
		ErrValueTooLarge, errRecovered, ErrRightsChanged,
	}
	for _, sent := range all {
		for _, detail := range []string{"in other words", proto.DetailNoQuorum} {
			got := newError(conn.Refusal{Code: sent.Code, Reason: sent.Reason, Detail: detail}).(*Error)
			assert.Equal(t, sent.Reason, got.Reason)
			assert.T(t, errors.Is(got, &Error{Code: got.Code, Detail: got.Detail}), "a program's own target", got)
			narrow := &Error{Code: got.Code, Reason: got.Reason, Detail: got.Detail + ": one case"}
			assert.T(t, !errors.Is(got, narrow), "a narrower target", got)
			for _, target := range all {
				want := target == sent || target == ErrOutcomeUnknown && sent == ErrNotDurable
				assert.Equal(t, want, errors.Is(got, target), got, target)
			}
		}
	}
}
