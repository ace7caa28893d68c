package history

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// randomCommands returns the log of some interleaved commands, and these. Both have the newest first.
func randomCommands(rnd *rand.Rand) (log []proto.LogEntry, commands []*Command) {
	var open []*Command
	for rev := int64(10); rev < 70; rev++ {
		if len(open) == 0 || rnd.IntN(2) == 0 {
			c := &Command{By: "ann", Kind: "txn"}
			if rnd.IntN(2) == 0 { // some begin after the same revision
				kind := []undo.Kind{undo.Import, undo.Copy, undo.Undo}[rnd.IntN(3)]
				c.Kind, c.of.Mark = kind.String(), undo.NewMark(kind, rev).ForPart(rev-1-rnd.Int64N(3), false, false)
			}
			open, commands = append(open, c), append(commands, c)
		} else {
			rnd.Shuffle(len(open), func(i, k int) { open[i], open[k] = open[k], open[i] })
		}

		c := open[len(open)-1]
		fields := (&origin.Origin{Author: c.By}).AppendFields(nil)
		fields = origin.AppendTag(origin.AppendNote(fields, c.of.Note("")), c.of.Tag())
		for range 2 + rnd.IntN(3) {
			log = append(log, proto.LogEntry{Rev: rev, Op: "set", By: c.By, Detail: &proto.LogDetail{Fields: fields}})
			c.Rev, c.Files = rev, c.Files+1
		}
		if c.of.Begun == 0 || rnd.IntN(3) == 0 {
			open = open[:len(open)-1]
		}
	}
	slices.Reverse(log)
	slices.SortFunc(commands, func(a, b *Command) int { return int(b.Rev - a.Rev) })
	return log, commands
}

// randomPages cuts a log into pages, also within a revision.
func randomPages(rnd *rand.Rand, log []proto.LogEntry) Pages {
	return func(f proto.LogFilter) iter.Seq2[*proto.LogPage, error] {
		return func(yield func(*proto.LogPage, error) bool) {
			rest := slices.DeleteFunc(slices.Clone(log), func(e proto.LogEntry) bool { return f.To > 0 && e.Rev > f.To })
			for len(rest) > 0 {
				n := min(len(rest), 1+rnd.IntN(9))
				page := &proto.LogPage{Changes: rest[:n]}
				if n < len(rest) && rest[n].Rev != rest[n-1].Rev && rnd.IntN(2) == 0 {
					page.Next = rest[n-1].Rev
				}
				if rest = rest[n:]; !yield(page, nil) {
					return
				}
			}
		}
	}
}

// Each command is listed once and whole, wherever pages end, and however few commands can wait.
func TestCommands(t *testing.T) {
	modeltest.Run(t, 300, func(t *testing.T, seed uint64) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		log, commands := randomCommands(rnd)
		g := &grouping{room: 1 + rnd.IntN(12), limit: uint(rnd.IntN(2) * rnd.IntN(len(commands)))}
		if g.limit > 0 {
			commands = commands[:g.limit]
		}

		var want, got []string
		for _, c := range commands {
			want = append(want, fmt.Sprint(c.Rev, c.By, c.Kind, c.Files))
		}
		for c, err := range g.commands(randomPages(rnd, log), proto.LogFilter{}) {
			assert.Equal(t, nil, err)
			assert.T(t, len(g.waiting) <= g.room, len(g.waiting))
			got = append(got, fmt.Sprint(c.Rev, c.By, c.Kind, c.Files))
		}
		assert.Equal(t, want, got)
	})
}
