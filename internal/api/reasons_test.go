package api

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/durable"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

func TestReasons(t *testing.T) {
	for err, want := range map[error]string{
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
		&FormatError{Old: []string{"a:1"}}:   "OLD_NODES",
		&RecoveryError{7}:                    "RECOVERED",
		rights.ErrChanged:                    "RIGHTS_CHANGED",
		store.ErrTooLate:                     "",
		store.ErrRevMismatch:                 "",
		TryAgain("no quorum yet"):            "",
		errors.New("there is no quorum"):     "",
	} {
		assert.Equal(t, want, ReasonOf(ProblemOf(err)), err)
		assert.Equal(t, want, ReasonOf(ProblemOf(&store.StepError{Step: 11, Err: err})), err)
	}
}

func TestReasonsAreDocumented(t *testing.T) {
	for _, file := range []string{"../../doc/http.md", "../../web/static/openapi.json"} {
		text, err := os.ReadFile(file)
		assert.Equal(t, nil, err)
		for _, row := range reasons {
			assert.T(t, strings.Contains(string(text), "`"+row.name+"`"), file, row.name)
		}
	}
}
