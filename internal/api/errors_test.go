package api

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestProblemOf(t *testing.T) {
	const other = proto.Response_OTHER
	for _, c := range []struct {
		err  error
		want Problem
	}{
		{store.ErrRevMismatch, Problem{proto.Response_REV_MISMATCH, "", http.StatusPreconditionFailed}},
		{
			&store.StepError{Step: 1, Err: store.ErrRevMismatch},
			Problem{proto.Response_REV_MISMATCH, "step 2", http.StatusPreconditionFailed},
		},
		{
			&store.StepError{Step: 0, Err: store.ErrValueTooLarge},
			Problem{other, "step 1: value too large", http.StatusRequestEntityTooLarge},
		},
		{fmt.Errorf("%w: /a", store.ErrQuota), Problem{other, "over quota: /a", http.StatusInsufficientStorage}},
		{
			&store.StepError{Step: 3, Err: rights.ErrDenied},
			Problem{other, "step 4: permission denied", http.StatusForbidden},
		},
		{store.CheckPath("/a b"), Problem{proto.Response_BAD_PATH, "", http.StatusBadRequest}},
		{&store.LettersError{Why: "letters"}, Problem{proto.Response_BAD_PATH, "letters", http.StatusBadRequest}},
		{durable.ErrNoJournals, Problem{other, durable.ErrNoJournals.Error(), http.StatusNotImplemented}},
		{durable.NotInTime(7), Problem{other, durable.NotInTime(7).Error(), http.StatusGatewayTimeout}},
		{
			&Problem{proto.Response_MISSING_ARG, "path", http.StatusBadRequest},
			Problem{proto.Response_MISSING_ARG, "path", http.StatusBadRequest},
		},
		{TryAgain("it stops"), Problem{proto.Response_READONLY, "it stops", http.StatusServiceUnavailable}},
		{durable.ErrNoState, Problem{other, "no quorum", http.StatusServiceUnavailable}},
		{ErrNoSession, Problem{proto.Response_NOENT, "", http.StatusNotFound}},
		{
			errors.New("outcome unknown: not durable: by its text"),
			Problem{other, "outcome unknown: not durable: by its text", http.StatusBadRequest},
		},
		{errors.New("new"), Problem{other, "new", http.StatusBadRequest}},
	} {
		assert.Equal(t, c.want, ProblemOf(c.err), c.err)
	}
}

// The details of these errors are part of the protocol, also in a step of a transaction. The store
// cannot use the constants of package proto, so only this test keeps its texts equal to them.
func TestClientRecognizesErrors(t *testing.T) {
	for err, want := range map[error]error{
		ErrOutcomeUnknown:      client.ErrOutcomeUnknown,
		ErrNoQuorum:            client.ErrNoQuorum,
		ErrFull:                client.ErrFull,
		durable.NotInTime(7):   client.ErrNotDurable,
		durable.ErrNoJournals:  client.ErrNoJournals,
		durable.ErrNoState:     client.ErrNoQuorum,
		rights.ErrDenied:       client.ErrPermission,
		store.ErrQuota:         client.ErrQuota,
		store.ErrValueTooLarge: client.ErrValueTooLarge,
	} {
		for _, p := range []Problem{ProblemOf(err), ProblemOf(&store.StepError{Step: 1, Err: err})} {
			got := &client.Error{Code: p.Code, Detail: p.Detail}
			assert.Tf(t, errors.Is(got, want), "the client receives %q, want an error that matches %q", got, want)
		}
	}
}
