package sessions

import (
	"fmt"
	"testing"

	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

func check(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// BenchmarkCleanUp measures the end of a session with one file, without consensus. The files of
// other sessions must not slow it down.
func BenchmarkCleanUp(b *testing.B) {
	for _, others := range []int{1000, 100_000} {
		b.Run(fmt.Sprint("others=", others), func(b *testing.B) {
			st, err := store.New(store.Config{})
			check(b, err)
			l := &tree{st: st}
			put := func(path, value string) {
				m, err := store.EncodeSet(path, []byte(value), store.Clobber)
				check(b, err)
				l.apply([][]byte{m})
			}

			for i := range others {
				put(fmt.Sprint("/ctl/link/e/", i), fmt.Sprint("s", i))
			}
			c := l.keeper(0).newCleaner()
			for b.Loop() {
				put("/f", "")
				put("/ctl/link/f", "s")
				put("/ctl/gone/s", "")
				for c.hasEnded() {
					_, err := c.cleanUp(b.Context(), membership.Turn{First: true})
					check(b, err)
				}
			}
		})
	}
}

// BenchmarkCleanUpLargeSession measures the end of a session with 100,000 files, without consensus.
func BenchmarkCleanUpLargeSession(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		st, err := store.New(store.Config{})
		check(b, err)
		l := &tree{st: st}
		for i := range 100_000 {
			path := fmt.Sprintf("/services/of/one/program/%07d", i)
			m, err := store.EncodeTxn([]store.Step{
				{Kind: store.Set, Path: path}, {Kind: store.Set, Path: "/ctl/link" + path, Value: []byte("s")},
			})
			check(b, err)
			l.apply([][]byte{m})
		}
		m, err := store.EncodeSet("/ctl/gone/s", nil, store.Clobber)
		check(b, err)
		l.apply([][]byte{m})
		b.StartTimer()

		for c := l.keeper(0).newCleaner(); c.hasEnded(); {
			_, err := c.cleanUp(b.Context(), membership.Turn{First: true})
			check(b, err)
		}
	}
}
