package bootstrap

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/peer/internal/recovery"
)

// The usual backup only informs: a forced quorum that worked without it still does. These folders
// have their last write only in a snapshot.
func TestUsualBackup(t *testing.T) {
	all := newHosts(t, 1)
	st := all.lastTree(1)
	survivor := recovery.StateOf(st.View())
	set(t, st, "/user", "later")
	later, foreign := t.TempDir(), t.TempDir()
	writeJournal(t, later, st.View())
	writeJournal(t, foreign, all.lastTree(1).View())

	for _, c := range []struct{ usual, given, want string }{
		{later, "", "The backup " + later + " ends at revision"},
		{foreign, later, "The backup " + later + " ends at revision"},
		{foreign, "", "Warning: the backup " + foreign + " belongs to another cluster"},
		{t.TempDir(), "", "Warning: cannot read the backup"},
		{filepath.Join(later, "missing"), "", "No backup was compared"},
	} {
		text, err := Operator{UsualBackup: c.usual, Backup: c.given}.describeBackup(t.Context(), survivor)
		assert.Equal(t, nil, err, c)
		assert.T(t, strings.HasPrefix(text, c.want), c, text)
		assert.T(t, !strings.Contains(text, "no write that the survivors lack"), c, text)
	}
}
