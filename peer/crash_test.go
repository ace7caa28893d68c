package peer

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/store"
)

func entryBy(t *testing.T, seqn int64, author string, steps ...store.Step) consensus.Entry {
	(&origin.Origin{Time: time.UnixMilli(2e12), Author: author}).AddTo(steps)
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	return consensus.Entry{Seqn: seqn, Value: m}
}

// The store panics at an entry beyond the end of its batch.
func TestPanicNamesItsChange(t *testing.T) {
	var out bytes.Buffer
	a := applier{st: newStore(t, 10), log: slog.New(slog.NewTextHandler(&out, nil))}
	entries := []consensus.Entry{
		entryBy(t, 1, "bob@10.0.0.2", store.Step{Kind: store.Set, Path: "/innocent"}),
		entryBy(t, 7, "ann@10.0.0.1", store.Step{Kind: store.Check, Path: "/checked"},
			store.Step{Kind: store.Set, Path: "/app/job", Value: []byte("a password")}),
	}
	defer func() {
		assert.NotEqual(t, nil, recover())
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		const want = `rev=7 paths="[/app/job /checked]" more_paths=0 authors=[ann@10.0.0.1]`
		assert.T(t, len(lines) == 2 && strings.HasSuffix(lines[1], want), lines)
		assert.T(t, strings.Contains(lines[0], "store: entry 7") && strings.Contains(lines[0], "Apply"), lines[0])
		assert.T(t, !strings.Contains(out.String(), "password"))
	}()
	a.apply(entries, 5)
}

func TestCrashInBatchNamesAllChanges(t *testing.T) {
	var many []store.Step
	for i := range 100 {
		many = append(many, store.Step{Kind: store.Del, Path: fmt.Sprintf("/%01022d", i)})
	}
	c := describeEntries([]consensus.Entry{
		entryBy(t, 3, "", many...), {Seqn: 4, Value: []byte("no mutation")}, {Seqn: 5, Value: mustSet(t, "/a", "")},
	}, 0)
	assert.Equal(t, []any{int64(3), 16, 85}, []any{c.Rev, len(c.Paths), c.Omitted})
	assert.Equal(t, []string{"the cluster", "unknown"}, c.Authors)
}
