package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/peer"
)

func TestRecoverFlag(t *testing.T) {
	for args, want := range map[string]string{
		"-recover /j": "",
		"-recover /j -a 127.0.0.1:1,127.0.0.1:2 -members 2":                                "",
		"-recover /j -a 127.0.0.1:1":                                                       "-recover: with -a it needs -members",
		"-recover /j -restore x":                                                           "",
		"-recover /j -b doozer:?cn=x&ca=127.0.0.1:1":                                       "-recover: give the addresses of all nodes with -a",
		"-recover /j -a 127.0.0.1:1,127.0.0.1:2 -members 2 -b doozer:?cn=x&ca=127.0.0.1:1": "",
	} {
		opt, err := parseSettings(strings.Fields(args), io.Discard)
		if want == "" {
			assert.Equal(t, nil, err, args)
			assert.Equal(t, "/j", opt.peer.Recover)
			continue
		}
		assert.T(t, err != nil && strings.HasPrefix(err.Error(), want), args, err)
	}

	t.Setenv("DOOZERD_RECOVER", "/k")
	opt, err := parseSettings(nil, io.Discard)
	assert.Equal(t, nil, err)
	assert.Equal(t, "/k", opt.peer.Recover)
}

func TestCheckJournal(t *testing.T) {
	dir := t.TempDir()
	check := func(path string, checks bool) string {
		err := openJournal(&peer.Config{Recover: path})
		if err == nil && checks {
			err = checkWriter(path, "/s")
		}
		if err == nil {
			return ""
		}
		return strings.ReplaceAll(err.Error(), dir, "DIR")
	}
	assert.Equal(t, "", check("", true))
	assert.Equal(t, "", check(dir, true)) // doozer-backup creates the id
	_, err := journal.CreateID(dir, 0o600)
	assert.Equal(t, nil, err)
	assert.Equal(t, "", check(dir, true))

	none := filepath.Join(dir, "none")
	assert.Equal(t, "-recover: there is no folder DIR/none: doozer-backup run -member -d creates it", check(none, true))
	assert.Equal(t, "", check(none, false)) // a node waits for it
	file := filepath.Join(dir, "id")
	assert.Equal(t, "-recover: DIR/id is no folder", check(file, false))
	assert.Equal(t, nil, os.WriteFile(file, []byte("x"), 0o600))
	assert.Equal(t, `-recover: DIR/id: "x" is no id`, check(dir, false))
	if os.Getuid() != 0 {
		assert.Equal(t, nil, os.Chmod(dir, 0o300))
		assert.T(t, strings.Contains(check(dir, false), "permission denied"))
		assert.Equal(t, nil, os.Chmod(dir, 0o700))
	}
}
