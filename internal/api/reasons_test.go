package api

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestReasons(t *testing.T) {
	for err, want := range map[error]proto.Reason{
		durable.NotInTime(7):                 "NOT_DURABLE",
		ErrOutcomeUnknown:                    "OUTCOME_UNKNOWN",
		ErrNoQuorum:                          "NO_QUORUM",
		durable.ErrNoState:                   "NO_QUORUM",
		ErrFull:                              "NODE_FULL",
		errHTTPWatches:                       "NODE_FULL",
		fmt.Errorf("%w: /a", store.ErrQuota): "OVER_QUOTA",
		rights.ErrDenied:                     "PERMISSION_DENIED",
		durable.ErrNoJournals:                "NO_JOURNALS",
		store.ErrValueTooLarge:               "VALUE_TOO_LARGE",
		&RecoveryError{7}:                    "RECOVERED",
		rights.ErrChanged:                    "RIGHTS_CHANGED",
		store.ErrTooLate:                     "",
		store.ErrRevMismatch:                 "",
		TryAgain("no quorum yet"):            "",
		errors.New("no quorum"):              "",
		fmt.Errorf("x: %w", store.ErrQuota):  "OVER_QUOTA",
		WithReason("NEW", TryAgain("x")):     "NEW",
	} {
		for _, err := range []error{err, &store.StepError{Step: 11, Err: err}} {
			_, got := Describe(err)
			assert.Equal(t, want, got, err)
		}
	}
}

func TestReasonsAreDocumented(t *testing.T) {
	reasons := []proto.Reason{proto.ReasonOldNodes}
	for _, row := range problems {
		if row.reason != "" {
			reasons = append(reasons, row.reason)
		}
	}
	for _, file := range []string{"../../doc/http-reference.md", "../../web/static/openapi.json"} {
		text, err := os.ReadFile(file)
		assert.Equal(t, nil, err)
		for _, reason := range reasons {
			assert.T(t, strings.Contains(string(text), "`"+string(reason)+"`"), file, reason)
		}
	}
}
