package rights_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/store"
)

// checkReading writes files of users, each as "name:line;line", and checks the user u for a watch
// that begins after those in before.
func checkReading(t *testing.T, glob string, before []string, after ...string) (*store.Store, error) {
	t.Helper()
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	set := func(path, text string) {
		m, err := store.EncodeTxn([]store.Step{{Kind: store.Set, Path: path, Rev: store.Clobber, Value: []byte(text)}})
		assert.Equal(t, nil, err)
		rev := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
	}
	set(ctl.Format, fmt.Sprint(store.Format)) // for the names of groups
	for _, file := range slices.Concat(before, after) {
		name, text, _ := strings.Cut(file, ":")
		set(rights.FilePath(name), strings.ReplaceAll(text, ";", "\n"))
	}
	return st, rights.UserIn(st.View(), "u").CheckReading(st, store.MustCompileGlob(glob), int64(len(before)+2), nil)
}

func TestWhichChangesConcernAReader(t *testing.T) {
	const rules = "read /shop/**;none /shop/keys/**"
	secret, err := rights.NewSecret("2", "a secret of twenty characters")
	assert.Equal(t, nil, err)
	before := []string{"@g:read /logs/**", "@keys:read /shop/keys/**", "u:read /old", "u:@g;" + rules}

	for _, c := range []struct {
		glob    string
		after   []string
		changed bool
	}{
		{"/shop/**", nil, false},
		{"/**", []string{"other:read /**", "@keys:none /**"}, false},
		{"/**", []string{"u:" + secret.String() + ";@g;" + rules}, false},
		{"/**", []string{"u:@g;write /shop/**;none /shop/keys/**"}, false},
		{"/**", []string{"u:@g;" + rules + ";write /shop/web/**;write /shop/title;none /tmp/*"}, false},
		{"/**", []string{"u:@g;@keys;" + rules}, false}, // its own rules win
		{"/shop/**", []string{"@g:read /other/**"}, false},
		{"/shop/*", []string{"u:read /shop/**"}, false},
		{"/shop/title", []string{"u:read /shop/title"}, false},
		{"/shop/web/**", []string{"u:admin"}, false},
		{"/ctl/node/**", []string{"u:read /x"}, false},

		{"/shop/**", []string{"u:@g;read /shop/**"}, true},
		{"/shop/**", []string{"u:@g;none /shop/keys/**;read /shop/**"}, true},
		{"/shop/**", []string{"u:admin"}, true},
		{"/shop/**", []string{"u:@g;read /shop/**", "u:@g;" + rules}, true},
		{"/shop/**", []string{"@g:invalid", "@g:read /logs/**"}, true},
		{"/**", []string{"@g:read /logs/a/**", "u:@g;" + rules}, true},
		{"/logs/**", []string{"u:" + rules + ";read /logs/a"}, true},
		{"/ctl/link/**", []string{"u:@g;read /shop/**"}, true},
	} {
		_, err := checkReading(t, c.glob, before, c.after...)
		assert.Equal(t, c.changed, err != nil, c.glob, c.after)
	}
}

// Whenever a user may read other files than before, CheckReading says so.
func TestNoChangeOfReadingIsMissed(t *testing.T) {
	r, same := rand.New(rand.NewPCG(1, 2)), 0
	paths := slices.Clone(rightstest.Paths())
	for _, path := range rightstest.Files() {
		paths = append(paths, ctl.Links+path, ctl.Unhealthy+path, ctl.Drained+path)
	}

	for range 3000 {
		first, last := rightstest.RandomRules(r), rightstest.RandomRules(r)
		version := func() string { return fmt.Sprint("u:", first, rightstest.RandomRules(r), last) }
		globs := rightstest.Globs()
		glob, old, now := globs[r.IntN(len(globs))], version(), version()
		st, err := checkReading(t, glob, []string{old}, now)
		if err != nil {
			continue
		}

		same++
		then, err := st.At(2)
		assert.Equal(t, nil, err)
		a, b, g := rights.UserIn(then, "u"), rights.UserIn(st.View(), "u"), store.MustCompileGlob(glob)
		for _, path := range paths {
			assert.T(t, !g.Match(path) || a.Lists(path) == b.Lists(path), glob, old, now, path)
		}
	}
	assert.T(t, same > 1000, same)
}
