package rights

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/ha/doozer/store"
)

// BenchmarkChange changes one of MaxUsers users. It also reports the memory for each user, with 3
// rules and with MaxRules.
func BenchmarkChange(b *testing.B) {
	for _, rules := range []int{3, MaxRules} {
		b.Run(fmt.Sprint(rules, " rules"), func(b *testing.B) {
			st, err := store.New(store.Config{})
			if err != nil {
				b.Fatal(err)
			}

			rev, text := int64(0), []byte(strings.Repeat("read /app/some/directory/**\n", rules))
			write := func(i int) store.View {
				m, err := store.EncodeSet(FilePath(fmt.Sprint("user", i)), text, store.Clobber)
				if err != nil {
					b.Fatal(err)
				}
				rev++
				st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil)
				return st.View()
			}

			for i := range MaxUsers {
				write(i)
			}
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			var t Users
			t.Change(nil, st.View)
			runtime.GC()
			runtime.ReadMemStats(&after)
			for b.Loop() {
				t.Change([]string{"user7"}, func() store.View { return write(7) })
			}
			b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/MaxUsers, "B/user")
		})
	}
}
