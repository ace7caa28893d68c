package rights

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/worktest"
	"github.com/ha/doozer/store"
)

// Only the combination of many long paths and many rules with inner wildcards is refused.
func TestRulesTakeBoundedSteps(t *testing.T) {
	for _, c := range []struct {
		rule      string
		nameBytes int
		isRefused bool
	}{
		{"none /a/**/secret-%d\n", 4000, true},
		{"none /a/**/secret-%d\n", 100, false},
		{"none /a/secret-%d\n", 4000, false},
	} {
		rules := "write /a/**\n"
		for i := range 99 {
			rules += fmt.Sprintf(c.rule, i)
		}
		var steps []store.Step
		for i := range store.MaxSteps {
			steps = append(steps, store.Step{Kind: store.Set, Path: fmt.Sprint("/a/", i, strings.Repeat("x", c.nameBytes))})
		}
		m, err := store.EncodeTxn(steps)
		assert.Equal(t, nil, err)

		b := newTable(t)
		w := NewGuardedWrite(b.login(rules))
		taken := worktest.Estimate(func() { err = w.Decide(b.st.View(), m) })
		assert.T(t, errors.Is(err, ErrDenied) == c.isRefused && (err != nil) == c.isRefused, c, err)
		assert.T(t, taken.All <= maxRuleSteps, c, taken)
	}
}
