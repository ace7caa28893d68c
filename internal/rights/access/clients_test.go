package access

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/store"
)

// usersOf returns the table of a tree with one user, "deploy".
func usersOf(t *testing.T, text string) *rights.Users {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	m, err := store.EncodeSet(rights.FilePath("deploy"), []byte(text), store.Clobber)
	assert.Equal(t, nil, err)
	users := new(rights.Users)
	invalid := users.Change(nil, func() store.View {
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: 1, Mutation: m}}, 1, nil))
		return st.View()
	})
	assert.Equal(t, 0, len(invalid))
	return users
}

func TestIdentify(t *testing.T) {
	plain := strings.Repeat("x", rights.MinSecret)
	secret, err := rights.NewSecret("1", plain)
	assert.Equal(t, nil, err)
	users := usersOf(t, secret.String()+"\nread /a")
	s := guarded(t, "write:me", "read me")
	for presented, want := range map[string]*rights.User{"write:me": nil, "read me": rights.Reader()} {
		who, ok := s.Identify(users, []byte(presented))
		assert.T(t, ok, presented)
		assert.T(t, who.User() == want, presented)
	}

	who, ok := s.Identify(users, []byte("deploy:"+plain))
	assert.T(t, ok)
	assert.Equal(t, "deploy", who.Name())
	assert.Equal(t, Read, LevelOf(who.User()))
	for _, wrong := range []string{
		"", "deploy:" + plain + "x", "deploy", "deploy:", ":" + plain, "other:" + plain, plain, "write",
	} {
		who, ok := s.Identify(users, []byte(wrong))
		assert.T(t, !ok, wrong)
		assert.T(t, who.User() == rights.Nobody(), wrong)
	}
	assert.T(t, Open().Anybody(users).User() == nil)
	assert.T(t, guarded(t, "rw", "").WithOpenReads().Anybody(users).User() == rights.Reader())
	assert.T(t, s.Anybody(users).User() == rights.Nobody())
}

func TestLevelOfUsers(t *testing.T) {
	for text, want := range map[string]Level{"read /a": Read, "write /a": Write, "admin": Write, "": Read} {
		u, err := rights.Parse("u", []byte(text))
		assert.Equal(t, nil, err)
		assert.Equal(t, want, LevelOf(u), text)
	}
	assert.Equal(t, Write, LevelOf(nil))
	assert.Equal(t, Read, LevelOf(rights.Reader()))
	assert.Equal(t, Nothing, LevelOf(rights.Nobody()))
}

// A client without a secret loses its reads with the first user, even if it has logged in before.
func TestUsersCloseReads(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	users, s := new(rights.Users), guarded(t, "rw", "")
	early := s.Anybody(users)

	for _, c := range []struct {
		kind       store.StepKind
		path, text string
		want       *rights.User
	}{
		{store.Set, ctl.Format, "2", rights.Reader()}, // groups need this format
		{store.Set, "/ctl/user/@group", "read /**", rights.Reader()},
		{store.Set, "/ctl/user/web", "read /web/**", rights.Nobody()},
		{store.Set, "/ctl/user/web", "invalid", rights.Nobody()},
		{store.Set, ctl.HadUsers, "", rights.Nobody()},
		{store.Del, "/ctl/user/web", "", rights.Nobody()},
		{store.Del, ctl.HadUsers, "", rights.Reader()},
	} {
		step := store.Step{Kind: c.kind, Path: c.path, Rev: store.Clobber, Value: []byte(c.text)}
		mutation, err := store.EncodeTxn([]store.Step{step})
		assert.Equal(t, nil, err)
		users.Change(nil, func() store.View {
			rev := st.View().Applied() + 1
			assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: rev, Mutation: mutation}}, rev, nil))
			return st.View()
		})

		who, ok := s.Identify(users, nil)
		assert.T(t, early.User() == c.want && who.User() == c.want, c)
		assert.Equal(t, c.want == rights.Reader(), ok, c)
		assert.T(t, s.WithOpenReads().Anybody(users).User() == rights.Reader(), c)
		assert.T(t, s.Optional().Anybody(users).User().IsAdmin(), c)
	}
}
