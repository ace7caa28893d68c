package consistency

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

func TestCounterFindsWrongWrites(t *testing.T) {
	for _, c := range []struct {
		told          increment
		writes, count int64
		want          string
	}{
		{increment{rev: 7}, 1, 1, ""},
		{increment{err: client.ErrOutcomeUnknown}, 1, 1, ""},
		{increment{err: client.ErrOutcomeUnknown}, 0, 0, ""},
		{increment{err: client.ErrRevMismatch}, 0, 0, ""},
		{increment{err: client.ErrOutcomeUnknown}, 2, 2, "2 times"},
		{increment{err: client.ErrRevMismatch}, 1, 1, "despite its error"},
		{increment{rev: 8}, 1, 1, "acknowledged at 8"},
		{increment{rev: 7}, 0, 0, "acknowledged at 7"},
		{increment{rev: 7}, 1, 2, "2 of 1"},
	} {
		counter := Counter{Name: "a", increments: []increment{c.told}}
		files := map[string]client.File{counter.file(): {Since: client.Since{Writes: c.count}}}
		if c.writes > 0 {
			files[counter.receipt(0)] = client.File{Rev: 7, Since: client.Since{Writes: c.writes}}
		}
		got := strings.Join(counter.Check(files, nil), "\n")
		assert.T(t, strings.Contains(got, c.want) && (got == "") == (c.want == ""), c, got)
	}
}
