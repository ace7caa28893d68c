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
		"-data-dir /j": "",
		"-data-dir /j -peers 127.0.0.1:1,127.0.0.1:2 -members 2":                                "",
		"-data-dir /j -peers 127.0.0.1:1":                                                       "-data-dir: with -peers it needs -members",
		"-data-dir /j -restore x":                                                               "",
		"-data-dir /j -b doozer:?cn=x&ca=127.0.0.1:1":                                           "-data-dir: give the addresses of all nodes with -peers",
		"-data-dir /j -peers 127.0.0.1:1,127.0.0.1:2 -members 2 -b doozer:?cn=x&ca=127.0.0.1:1": "",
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
	assert.Equal(t, "-data-dir: there is no directory DIR/none: doozer-backup run -member -d creates it", check(none, true))
	assert.Equal(t, "", check(none, false)) // a node waits for it
	file := filepath.Join(dir, "id")
	assert.Equal(t, "-data-dir: DIR/id is not a directory", check(file, false))
	assert.Equal(t, nil, os.WriteFile(file, []byte("x"), 0o600))
	assert.Equal(t, `-data-dir: DIR/id: "x" is no id`, check(dir, false))
	if os.Getuid() != 0 {
		assert.Equal(t, nil, os.Chmod(dir, 0o300))
		assert.T(t, strings.Contains(check(dir, false), "permission denied"))
		assert.Equal(t, nil, os.Chmod(dir, 0o700))
	}
}
