package visible

import (
	"fmt"
	"testing"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// BenchmarkHidden measures requests of a user that sees 1,000 or 1 of a million files. In "beside",
// all others are in a directory that the user may not read. In "among", they are in the same
// directory.
func BenchmarkHidden(b *testing.B) {
	st, err := store.New(store.Config{})
	if err != nil {
		b.Fatal(err)
	}

	for rev := int64(1); rev <= 1_000_000; rev++ {
		path := fmt.Sprintf("/all/%d/%d", rev%1000, rev)
		m, err := store.EncodeSet(path, nil, store.Clobber)
		if err != nil {
			b.Fatal(err)
		}
		st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil)
	}

	all, err := store.CompileGlob("/**")
	if err != nil {
		b.Fatal(err)
	}

	for name, rule := range map[string]string{"beside": "read /all/7/*", "among": "read /**/7"} {
		u, err := rights.Parse("u", []byte(rule))
		if err != nil {
			b.Fatal(err)
		}

		v := New(b.Context(), st.View(), u)
		b.Run("walk "+name, func(b *testing.B) {
			for b.Loop() {
				v.Walk(all, func(string, []byte, int64) bool { return true })
			}
		})

		b.Run("walk one by one "+name, func(b *testing.B) { // the time is that for all of them
			for b.Loop() {
				for i, ok := 0, true; ok; i++ {
					_, ok = v.WalkFileAt(all, i)
				}
			}
		})

		b.Run("stat "+name, func(b *testing.B) {
			for b.Loop() {
				v.Stat("/all")
			}
		})

		b.Run("get "+name, func(b *testing.B) {
			for b.Loop() {
				v.Get("/all/7/7")
			}
		})
	}
}
