package rights

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// The rules of groups come first, so those of the user decide about exceptions. All agree on that:
// May, Below, ListsAll, and a look at each path.
func TestGroupsComeFirst(t *testing.T) {
	groups := map[string]*User{}
	for name, text := range map[string]string{
		"@web": "read /app/**\nnone /app/keys/**",
		"@ops": "write /app/logs/**\nread /app/keys/public",
	} {
		g, err := Parse(name, []byte(text))
		assert.Equal(t, nil, err)
		groups[name] = g
	}

	u := parse(t, "@web", "@ops", "write /app/port", "none /app/logs/old/**")
	u.JoinGroups(func(name string) *User { return groups[name] })
	assert.Equal(t, "", u.MissingGroup())
	for path, want := range map[string]struct {
		right  Right
		owner  string
		number int
	}{
		"/app/x":           {Read, "@web", 1},
		"/app/keys/k":      {None, "@web", 2},
		"/app/keys/public": {Read, "@ops", 2},
		"/app/logs/new":    {Write, "@ops", 1},
		"/app/logs/old/x":  {None, "deploy", 2},
		"/app/port":        {Write, "deploy", 1},
	} {
		assert.Equal(t, want.right, rightOf(u, path), path)
		_, rule := u.May(Read, path)
		owner, number := u.FindRule(rule)
		assert.Equal(t, want.owner, owner.Name, path)
		assert.Equal(t, want.number, number, path)
	}

	assert.Equal(t, Nowhere, u.Below("/app/logs/old"))
	assert.Equal(t, Everywhere, u.Below("/app/logs/new"))
	assert.Equal(t, Somewhere, u.Below("/app"))
	assert.T(t, !u.ListsAll("/"))
}

func TestGroupFiles(t *testing.T) {
	text := "@web\n@ops\nread /a\n"
	u := parse(t, text)
	assert.Equal(t, text, string(u.Text()))
	assert.Equal(t, []string{"@web", "@ops"}, u.Groups)
	for text, want := range map[string]string{
		"read /a\n@web":    "line 2: the group @web follows a rule",
		"@web x":           `line 1: "web x" is not a valid user name`,
		"@":                "line 1: ",
		"admin\n@web":      "an administrator may do everything, and is in no group",
		manyGroups("@", 9): "9 groups, at most 8 are allowed",
	} {
		_, err := Parse("u", []byte(text))
		assert.T(t, err != nil && strings.HasPrefix(err.Error(), want), text, err)
	}

	secret, err := NewSecret("1", strings.Repeat("x", MinSecret))
	assert.Equal(t, nil, err)
	for _, text := range []string{"admin", secret.String(), "@ops"} {
		_, err := Parse("@web", []byte(text))
		assert.T(t, err != nil && err.Error() == "a group can have only rules", text, err)
	}
	_, err = Parse("@", nil)
	assert.T(t, err != nil)
	assert.T(t, 1+MaxGroups <= store.MaxChecks)
}

// raiseFormat gives the tree the format of each cluster with groups.
func (b *table) raiseFormat() {
	m, err := store.EncodeSet(ctl.Format, []byte("2"), store.Clobber)
	assert.Equal(b.t, nil, err)
	assert.Equal(b.t, nil, b.applyTo(m))
}

func manyGroups(mark string, n int) string {
	var lines []string
	for i := range n {
		lines = append(lines, fmt.Sprint(mark, "g", i))
	}
	return strings.Join(lines, "\n")
}

// A change of a group is a change of each user in it, and of no other one. Without the group, they
// can do nothing.
func TestUsersFollowTheirGroup(t *testing.T) {
	b := newTable(t)
	b.raiseFormat()
	secret, err := NewSecret("1", strings.Repeat("x", MinSecret))
	assert.Equal(t, nil, err)
	member := func(name, text string) *Login {
		b.set(name, secret.String()+"\n"+text)
		l, ok := b.Login(name, []byte(strings.Repeat("x", MinSecret)))
		assert.T(t, ok)
		return l
	}
	one, two := member("one", "@web"), member("two", "@web\nwrite /two")
	assert.T(t, one.User() == Nobody() && two.User() == Nobody(), "the group is missing")
	assert.Equal(t, 0, len(b.set("@web", "read /a")))
	for _, l := range []*Login{one, two} {
		assert.Equal(t, Read, rightOf(l.User(), "/a"))
	}
	assert.Equal(t, Write, rightOf(two.User(), "/two"))

	u := one.User()
	assert.Equal(t, 0, len(b.set("@else", "read /b")))
	assert.T(t, u == one.User())
	b.set("@web", "write /a")
	<-u.Replaced()
	u = one.User()
	assert.Equal(t, Write, rightOf(u, "/a"))
	assert.Equal(t, b.st.View().Rev(), u.LatestRev())
	assert.Equal(t, Write, rightOf(UserIn(b.st.View(), "two"), "/a"))

	lost := b.set("@web", "")
	assert.Equal(t, 1, len(lost))
	assert.Equal(t, "/ctl/user/@web: there is no such group, or it is invalid. Users in it: 2 (one, two)",
		lost[0].Error())
	<-u.Replaced()
	assert.T(t, one.User() == Nobody() && two.User() == Nobody())
	assert.T(t, UserIn(b.st.View(), "two") == Nobody())
	assert.Equal(t, 1, len(b.set("@web", "admin")), "an invalid file")
	assert.T(t, one.User() == Nobody())
}

// A write that an earlier rule of a group allowed is not applied. A user of many groups can still
// have the largest transaction.
func TestWritesFollowGroups(t *testing.T) {
	b := newTable(t)
	b.raiseFormat()
	for _, name := range strings.Split(manyGroups("@", MaxGroups), "\n") {
		b.set(name, "write /a/**")
	}
	l := b.login(manyGroups("@", MaxGroups))
	var steps []store.Step
	for i := range store.MaxSteps {
		steps = append(steps, store.Step{Kind: store.Set, Path: fmt.Sprintf("/a/%d", i)})
	}
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	w := NewGuardedWrite(l)
	assert.Equal(t, nil, w.Decide(b.st.View(), m))
	guarded, err := w.Guard()
	assert.Equal(t, nil, err)
	b.set("@g3", "write /a/*")
	result := b.applyTo(guarded)
	assert.T(t, errors.Is(result, store.ErrRevMismatch), result)
	guarded, err = w.Again(b.st.View(), result)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, b.applyTo(guarded))

	assert.Equal(t, nil, w.Decide(b.st.View(), m))
	guarded, err = w.Guard()
	assert.Equal(t, nil, err)
	result = b.applyTo(guarded) // the files exist
	again, err := w.Again(b.st.View(), result)
	assert.T(t, again == nil && err == nil, err)
	assert.Equal(t, error(&store.StepError{Step: 0, Err: store.ErrRevMismatch}), w.Result(result))
	b.set("@g7", "none /a/9")
	steps = steps[:10]
	m, err = store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	assert.Equal(t, error(&store.StepError{Step: 9, Err: ErrDenied}), NewGuardedWrite(l).Decide(b.st.View(), m))
}
