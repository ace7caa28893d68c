package etcdchild

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// Check tells a doozer-etcd that fits from other programs with that name.
func TestCheck(t *testing.T) {
	for script, want := range map[string]string{
		`read s; echo '{"Version":"v9","Later":1}'`:   "<nil>",
		`read s; echo '{"Failure":"no key"}'; exit 1`: "no key",
		`exit 64`:    "doozer-etcd has ended: exit status 64",
		`echo hello`: "doozer-etcd has ended without an answer: " + sameRelease,
		`kill -9 $$`: "doozer-etcd has ended: signal: killed",
	} {
		path := filepath.Join(t.TempDir(), ProgramName)
		assert.Equal(t, nil, os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o700))
		p := Program{Find: func() (string, error) { return path, nil }, LogFile: os.Stderr}
		assert.Equal(t, want, fmt.Sprint(p.Check(t.Context(), Settings{})), script)
	}
}

// A setting of a later release may be a restriction.
func TestUnknownSettingIsRefused(t *testing.T) {
	_, err := NewInput(strings.NewReader(`{"Listen":":1","OnlyReads":true}`)).ReadSettings()
	assert.T(t, strings.Contains(fmt.Sprint(err), sameRelease), err)
}
