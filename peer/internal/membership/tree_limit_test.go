package membership

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A default limit rises to fit the tree with which a node begins, but not above the cluster's last
// limit.
func TestTreeFitsAfterUpgrade(t *testing.T) {
	for _, c := range []struct {
		members string // by the limits that they announce; -: none; -N: none, after a recovery from the limit N
		bound   int64  // in kB, as is want; the tree has 98
		fits    bool
		want    int64
	}{
		{"", 60, true, 110},
		{"-", 60, true, 110},
		{"- 50000", 60, true, 110},
		{"105000 300000", 60, true, 105},
		{"50000", 60, true, 60},
		{"-100000", 60, true, 100},
		{"-100000 300000", 60, true, 100},
		{"-100000", 100, true, 100},
		{"-100000", 200, true, 200},
		{"-900000", 60, true, 110},
		{"", 60, false, 60},
		{"", 100, true, 110},
		{"100000", 100, true, 100},
		{"", 100, false, 100},
		{"-", 120, true, 120},
	} {
		st, err := store.New(store.Config{})
		assert.Equal(t, nil, err)
		files := []store.File{{Path: "/a", Value: []byte(strings.Repeat("x", 98_000))}}
		for i, said := range strings.Fields(c.members) {
			id := strings.Repeat(string(rune('A'+i)), 16)
			files = append(files, store.File{Path: ctl.SlotFile(string(rune('0' + i))), Value: []byte(id)},
				store.File{Path: ctl.NodeFile(id, ctl.Addr), Value: []byte("h:1")})
			if old, silent := strings.CutPrefix(said, "-"); silent && old != "" {
				files = append(files, store.File{Path: ctl.OldMaxBytes, Value: []byte(old)})
			} else if !silent {
				files = append(files, store.File{Path: ctl.NodeFile(id, ctl.MaxBytes), Value: []byte(said)})
			}
		}

		for i, f := range files {
			m, err := store.EncodeSet(f.Path, f.Value, store.Clobber)
			assert.Equal(t, nil, err)
			st.Apply([]store.Entry{{Seqn: int64(i + 1), Mutation: m}}, int64(i+1), nil)
		}
		k := New(Config{Store: st, Log: slog.New(slog.DiscardHandler), MaxBytes: c.bound * 1000, MaxBytesFits: c.fits})
		assert.T(t, k.MaxBytes/1000 >= c.want && k.MaxBytes/1000 <= c.want+2, c, k.MaxBytes)
	}
}
