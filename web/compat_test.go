package web

import (
	"errors"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func TestErrorsOfEmbeddingProgramsHaveReasons(t *testing.T) {
	for detail, want := range map[string]string{
		"outcome unknown":               "OUTCOME_UNKNOWN",
		"outcome unknown: not durable":  "NOT_DURABLE",
		"over quota: /a":                "OVER_QUOTA",
		"permission denied; ask Ann":    "PERMISSION_DENIED",
		"open /file: permission denied": "",
	} {
		own := &api.Problem{Code: proto.Response_OTHER, Detail: detail}
		for _, err := range []error{own, errors.New(detail), &store.StepError{Step: 2, Err: own}} {
			assert.Equal(t, want, problemOf(err).Reason, err)
		}
	}
}
