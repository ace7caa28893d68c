package rights

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// table is a table of users and the store that it follows.
type table struct {
	Users
	t  *testing.T
	st *store.Store
}

func newTable(t *testing.T) *table {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	return &table{t: t, st: st}
}

// set writes the file of a user, or deletes it if the text is empty.
func (b *table) set(name, text string) []error {
	m, err := store.EncodeSet(FilePath(name), []byte(text), store.Clobber)
	if text == "" {
		m, err = store.EncodeDel(FilePath(name), store.Clobber)
	}
	assert.Equal(b.t, nil, err)
	return b.Change([]string{name}, func() store.View {
		rev := b.st.View().Applied() + 1
		assert.Equal(b.t, []error{nil}, b.st.Apply([]store.Entry{{Seqn: rev, Mutation: m}}, rev, nil))
		return b.st.View()
	})
}

func TestLoginFollowsTheFile(t *testing.T) {
	b := newTable(t)
	first, second := strings.Repeat("1", MinSecret), strings.Repeat("2", MinSecret)
	one, err := NewSecret("1", first)
	assert.Equal(t, nil, err)
	two, err := NewSecret("2", second)
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, len(b.set("deploy", one.String()+"\nread /a")))
	assert.Equal(t, 0, len(b.set("other", "admin")))

	for name, secret := range map[string]string{"deploy": second, "deplo": first, "other": first, "": ""} {
		_, ok := b.Login(name, []byte(secret))
		assert.T(t, !ok, name)
	}
	l, ok := b.Login("deploy", []byte(first))
	assert.T(t, ok)
	assert.Equal(t, "deploy", l.Author(netip.Addr{}))
	assert.Equal(t, "deploy@10.0.0.1", l.Author(netip.MustParseAddr("10.0.0.1")))
	u := l.User()
	assert.Equal(t, Read, rightOf(u, "/a"))
	assert.Equal(t, 0, len(b.set("third", "read /x")))
	assert.T(t, u == l.User())

	b.set("deploy", one.String()+"\n"+two.String()+"\nwrite /a")
	<-u.Replaced()
	assert.Equal(t, Write, rightOf(l.User(), "/a"))
	b.set("deploy", two.String()+"\nwrite /a")
	assert.T(t, l.User() == Nobody())
	l, ok = b.Login("deploy", []byte(second))
	assert.T(t, ok)
	u = l.User()
	assert.Equal(t, Write, rightOf(u, "/a"))
	b.set("deploy", "")
	<-u.Replaced()
	assert.T(t, l.User() == Nobody())
}

func TestInvalidFileGivesNoRights(t *testing.T) {
	b := newTable(t)
	invalid := b.set("deploy", "unknown words")
	assert.Equal(t, 1, len(invalid))
	assert.T(t, strings.HasPrefix(invalid[0].Error(), "/ctl/user/deploy: line 1: "), invalid[0])
	_, ok := b.Login("deploy", nil)
	assert.T(t, !ok)
}

func TestFixedLogins(t *testing.T) {
	assert.T(t, (*Login)(nil).User() == nil)
	assert.T(t, AsReader().User() == Reader())
	assert.T(t, AsNobody().User() == Nobody())
	assert.Equal(t, "10.0.0.1", (*Login)(nil).Author(netip.MustParseAddr("10.0.0.1")))
	assert.Equal(t, "10.0.0.1", AsReader().Author(netip.MustParseAddr("10.0.0.1")))
	assert.T(t, Reader().Replaced() == nil)
}
