package main

import (
	"context"
	"errors"
	"testing"

	"github.com/bmizerany/assert"
)

func TestElectionIsChecked(t *testing.T) {
	s := &system{readTerm: func(context.Context, int) (uint64, error) { return 3, nil }}
	assert.Equal(t, nil, s.checkElection(t.Context(), 0, 2))
	assert.T(t, errors.Is(s.checkElection(t.Context(), 0, 3), errNoFault))
}
