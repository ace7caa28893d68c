// Package rightstest has random trees, rules and changes for tests of rights. Their reference model
// is the sentence that specifies rights: the tree looks to a user as if hidden files did not exist.
package rightstest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// Pair is a store, and another one in which the changes of hidden files never happened. All reads
// of the user must have the same result in both.
type Pair struct {
	All, Own *store.Store

	t   *testing.T
	who *rights.User
}

// NewPair returns two stores without files of users.
func NewPair(t *testing.T, who *rights.User) *Pair {
	p := &Pair{t: t, who: who}
	for _, st := range []**store.Store{&p.All, &p.Own} {
		var err error
		*st, err = store.New(store.Config{})
		assert.Equal(t, nil, err)
	}
	p.Commit(store.Step{Kind: store.Set, Path: ctl.Name, Rev: store.Clobber}) // every real tree has this file
	return p
}

// Commit applies a transaction to both stores, at the same revision. p.Own gets it without the hidden
// changes.
func (p *Pair) Commit(steps ...store.Step) {
	visible := slices.DeleteFunc(slices.Clone(steps), func(s store.Step) bool { return !p.who.Lists(s.Path) })
	apply(p.t, p.All, steps)
	apply(p.t, p.Own, visible)
}

func apply(t *testing.T, st *store.Store, steps []store.Step) {
	mutation, err := store.EncodeNop(), error(nil)
	if len(steps) > 0 {
		mutation, err = store.EncodeTxn(steps)
	}
	assert.Equal(t, nil, err)
	rev := st.View().Applied() + 1
	assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil))
}

// Paths returns files and directories of three levels, and paths without a file. No path is written both
// as a file and as a directory, because a hidden file could then block a write.
func Paths() (paths []string) {
	paths = []string{"/", "/none", ctl.Dir, ctl.Name, ctl.Nodes, ctl.Users, rights.FilePath("deploy")}
	for _, dir := range []string{"", "/d1", "/d2", "/d1/d1", "/d1/d2", "/d2/d1"} {
		if dir != "" {
			paths = append(paths, dir)
		}
		paths = append(paths, dir+"/f1", dir+"/f2", dir+"/f1/below")
	}
	return paths
}

// Globs returns globs that match some of Paths.
func Globs() []string {
	return []string{"/**", "/*", "/d1/**", "/d1/*", "/*/f1", "/**/f2", "/d1/f1", "/ctl/**", "/d2/**", "/none"}
}

// Files returns those of Paths that can be files, without those below ctl.Dir.
func Files() []string {
	return slices.DeleteFunc(Paths(), func(path string) bool {
		return ctl.Contains(path) || !strings.HasSuffix(path, "/f1") && !strings.HasSuffix(path, "/f2")
	})
}

// RandomSteps returns changes of one to three different files.
func RandomSteps(r *rand.Rand) (steps []store.Step) {
	files := append(Files(), ctl.Name, ctl.NodeFile("A", ctl.Addr), ctl.Err)
	for _, i := range r.Perm(len(files))[:1+r.IntN(3)] {
		st := store.Step{Kind: store.Set, Path: files[i], Rev: store.Clobber, Value: []byte{byte('a' + r.IntN(26))}}
		if r.IntN(3) == 0 && !ctl.Contains(st.Path) {
			st.Kind, st.Value = store.Del, nil
		}
		steps = append(steps, st)
	}
	return steps
}

// RandomRules returns up to four rules, each on a line.
func RandomRules(r *rand.Rand) string {
	globs := []string{"/**", "/d1/**", "/d1/d1/**", "/*/f1", "/d2/*", "/**/f2", "/d1/f1", "/d2/d1/f1", "/d1", "/*/d1"}
	var text strings.Builder
	for range r.IntN(5) {
		right := []string{"none", "read", "write"}[r.IntN(3)]
		fmt.Fprintln(&text, right, globs[r.IntN(len(globs))])
	}
	return text.String()
}
