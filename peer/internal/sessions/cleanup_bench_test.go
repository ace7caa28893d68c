package sessions

import (
	"fmt"
	"testing"

	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/store"
)

// BenchmarkCleanUp measures the end of a session with one file, without consensus. The files of
// other sessions must not slow it down.
func BenchmarkCleanUp(b *testing.B) {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	for _, others := range []int{1000, 100_000} {
		b.Run(fmt.Sprint("others=", others), func(b *testing.B) {
			st, err := store.New(store.Config{})
			check(err)
			l := &tree{st: st}
			put := func(path, value string) {
				m, err := store.EncodeSet(path, []byte(value), store.Clobber)
				check(err)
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
					check(err)
				}
			}
		})
	}
}
