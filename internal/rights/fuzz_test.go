package rights_test

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/sys/work"
	"github.com/ha/doozer/internal/test/kit/worktest"
	"github.com/ha/doozer/store"
)

// FuzzRules parses any text as a user's file, and asks the user about a file and a range around it. The
// answers have to agree, and their steps have to be linear in the request.
func FuzzRules(f *testing.F) {
	f.Add("write /d/**\nnone /d/keys\nread /*/a?", "keys", "a", "l")
	f.Add("read /d/a*\nread /d/b\nread /d/c*", "b", "a", "d")
	f.Add("@group\nnone /**"+strings.Repeat("*x", 500), strings.Repeat("x", 2000), strings.Repeat("a.", 1000), "")
	f.Add("admin", "x", "", "")
	f.Fuzz(func(t *testing.T, text, name, from, to string) {
		u, err := rights.Parse("u", []byte(text))
		path, r := "/d/"+name, store.Range{Dir: "/d", From: from, To: to}
		if err != nil || store.CheckPath(path) != nil || strings.Contains(from+to, "/") || len(from+to) > 2*store.MaxPath {
			return
		}
		again, err := rights.Parse("u", u.Text())
		assert.Equal(t, nil, err)
		assert.Equal(t, string(u.Text()), string(again.Text()))

		var may bool
		var in, directly rights.Extent
		steps := worktest.Measure(func() {
			may, _ = u.May(rights.Read, path)
			in, directly = u.In(r), u.DirectlyIn(r)
		})
		rules := 2 * len(u.Rules) // a denial can count as two
		words := rules + len(text)/32
		assert.T(t, steps.All <= (4+rules)*(8*words*(len(path+from+to+text)+8)+work.Search*rules), steps)

		wrong := rights.Everywhere
		if may {
			wrong = rights.Nowhere
		}
		if r.Contains(path) {
			assert.T(t, in != wrong && (directly != wrong || strings.Contains(name, "/")), may, in, directly)
		}
	})
}
