package handshake

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// A release that knew but one version says no newest one, and takes only its own as the oldest.
func TestCommonVersion(t *testing.T) {
	first := versions{oldest: 3} // as it is said
	for _, c := range []struct {
		a, b versions
		want uint32 // 0: they have none in common
	}{
		{versions{3, 3, ""}, first, 3},
		{versions{3, 4, ""}, first, 3},
		{versions{4, 5, ""}, first, 0},
		{versions{3, 4, ""}, versions{3, 4, ""}, 4},
		{versions{3, 4, ""}, versions{4, 5, ""}, 4},
		{versions{3, 4, ""}, versions{5, 6, ""}, 0},
		{versions{3, 4, ""}, versions{7, 3, ""}, 0}, // nonsense
	} {
		for _, pair := range [][2]versions{{c.a, c.b}, {c.b, c.a}} {
			var h proto.Hello
			pair[1].writeTo(&h)
			var mine proto.Hello
			pair[0].writeTo(&mine)
			got, ok := versionsOf(&mine).common(versionsOf(&h))
			assert.Equal(t, c.want != 0, ok, c)
			if ok {
				assert.Equal(t, c.want, got, c)
			}
		}
	}
}

// A node accepts only others that know the format of its tree, or of the tree that it offers for a
// recovery. That holds from the moment at which a format is announced.
func TestFormatNeedsVersion(t *testing.T) {
	for text, oldest := range map[string]uint32{
		"":         3,
		"0 next 1": VersionFormat,
		"1":        VersionFormat,
		"1 next 2": VersionGroups,
		"2":        VersionGroups,
		"2 next 3": VersionRenewals,
		"3":        VersionRenewals,
	} {
		st, err := store.New(store.Config{})
		assert.Equal(t, nil, err)
		m, err := store.EncodeSet(ctl.Format, []byte(text), store.Missing)
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: 1, Mutation: m}}, 1, nil))
		_, next := ctl.FormatNumbers(text)
		for _, me := range []*Identity{{Tree: st.View}, {OffersFormat: next}} {
			assert.T(t, me.AcceptsVersion(oldest) && !me.AcceptsVersion(oldest-1), text)
		}
	}
}

// Either of the two nodes can name the node that has to be upgraded, and the release in between.
func TestTooFarApart(t *testing.T) {
	old, recent := versions{oldest: 3, newest: 3}, versions{oldest: 5, newest: 6, via: "1.7"}
	const way = "upgrade old to release \"1.7\" first"
	for _, err := range []error{
		noCommonVersion("old", old, "new", recent),
		noCommonVersion("new", recent, "old", old),
	} {
		assert.T(t, strings.HasSuffix(err.Error(), way), err)
		assert.T(t, strings.Contains(err.Error(), "new "+"speaks versions 5 to 6") ||
			strings.Contains(err.Error(), "new versions 5 to 6"), err)
	}
	recent.via = ""
	assert.T(t, strings.HasSuffix(noCommonVersion("old", old, "new", recent).Error(), "no release speaks to both"))
}

func TestIDs(t *testing.T) {
	a, b := NewID(), NewID()
	assert.NotEqual(t, a, b)
	assert.T(t, ValidID(a) && ValidID(b))
	for _, bad := range []string{"", "abcdefghijklmnop", a + "A", a[1:], a[1:] + "/", a[1:] + "1"} {
		assert.T(t, !ValidID(bad), bad)
	}
}
