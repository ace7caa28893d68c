package rights

import (
	"math/rand/v2"
	"testing"

	"github.com/ha/doozer/store"
)

// A range counts as readable only if each of its files is.
func TestDirectlyInAgreesWithMay(t *testing.T) {
	names := []string{""}
	for i := 0; len(names[i]) < 3; i++ {
		for _, next := range []string{"%", "a", "b", "c", "é"} {
			names = append(names, names[i]+next)
		}
	}
	random := rand.New(rand.NewPCG(1, 1))
	oneOf := func(all ...string) string { return all[random.IntN(len(all))] }
	short := []string{"a", "a", "b", "c", "aa", "ab", "ac", "a%", "aé", "ba", "é"}

	for range 20_000 {
		rules := ""
		for range 4 {
			rules += oneOf("read", "read", "none") + oneOf(" /d/", " /d/", " /d/", " /*/") + oneOf(short...) +
				oneOf("", "*", "*", "**", "?", "*b") + "\n"
		}
		u, err := Parse("app", []byte(rules))
		if err != nil {
			t.Fatal(err)
		}
		r := store.Range{Dir: "/d", From: oneOf(short...), To: oneOf(short...)}
		extent := u.DirectlyIn(r)
		for _, name := range names {
			if extent != Somewhere && r.From <= name && name < r.To && u.Lists("/d/"+name) != (extent == Everywhere) {
				t.Fatalf("%+v has the extent %d, which is wrong for %s:\n%s", r, extent, name, rules)
			}
		}
	}
}
