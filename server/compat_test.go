package server_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/server"
	"github.com/ha/doozer/store"
)

// A program compares the errors of a node with these variables, and its own Node returns them.
func TestExportedErrorsAreThoseOfNodes(t *testing.T) {
	for exported, used := range map[error]error{
		server.ErrReadonly:       api.ErrReadonly,
		server.ErrOutcomeUnknown: api.ErrOutcomeUnknown,
		server.ErrNoQuorum:       api.ErrNoQuorum,
		server.ErrNoSession:      api.ErrNoSession,
	} {
		assert.Tf(t, exported == used, "server and api have different values for %q, want the same", used)
	}
}

// `make api` cannot compare an alias with the type of a release. So this test does: the conversions
// compile only while the types have exactly these fields.
func TestExportedTypes(t *testing.T) {
	problem := server.Problem(struct {
		Code   proto.Response_Err
		Detail string
		Status int
	}{proto.Response_RANGE, "why", http.StatusNotFound})
	assert.Equal(t, "RANGE: why", problem.Error())
	assert.Equal(t, problem, server.ProblemOf(&problem))
	var _ func(error) server.Problem = server.ProblemOf

	want := server.FormatError(struct {
		Old     []string
		Release string
		Silent  []string
	}{Old: []string{"a:1"}, Release: "2"})
	err := fmt.Errorf("write: %w", &api.FormatError{Old: []string{"a:1"}, Release: "2"})
	got, _ := errors.AsType[*server.FormatError](err)
	assert.Equal(t, &want, got)

	code, detail := server.ErrorCode(err)
	assert.Equal(t, proto.Response_OTHER, code)
	assert.Tf(t, server.IsOldNodes(detail), "the detail is %q, want one about old nodes", detail)
}

func TestExportedFunctions(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	steps := server.SessionSteps(st.View(), "s", store.Missing, time.Minute, "")
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: 1, Mutation: m}}, 1, nil))

	v := st.View()
	assert.Equal(t, proto.DefaultLease, server.Lease(v))
	assert.Equal(t, time.Minute, server.LeaseOf(v, "s"))
	assert.Equal(t, store.ErrBadPath, server.CheckSession("a/b"))
	assert.Equal(t, true, server.HoldsLong(v, server.EphemeralSteps("/a", nil, store.Missing, "s")))
	assert.Equal(t, api.LimitedSteps("/a", nil, 1, time.Hour), server.LimitedSteps("/a", nil, 1, time.Hour))

	failed := &store.StepError{Step: 1, Err: store.ErrRevMismatch}
	assert.Equal(t, server.ErrNoSession, server.EphemeralError(failed, 1))
	assert.Equal(t, store.ErrRevMismatch, server.WithoutStep(failed))
	assert.Equal(t, api.PageFiles(api.OpenFiles()), server.PageFiles(server.OpenFiles()))

	status, err := server.StatusAfterRead(t.Context(), func(context.Context) (*proto.Status, error) {
		return &proto.Status{ID: "A"}, nil
	}, nil)
	assert.Equal(t, nil, err)
	assert.Equal(t, "A", status.ID)
}
