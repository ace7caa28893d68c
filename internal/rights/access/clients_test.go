package access

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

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
	assert.T(t, Open().Anybody().User() == nil)
	assert.T(t, guarded(t, "rw", "").Anybody().User() == rights.Reader())
	assert.T(t, s.Anybody().User() == rights.Nobody())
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
