package examples

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/printed"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// joins matches the lines that join nodes, one after the other.
var joins = regexp.MustCompile(`(?m)(^.*doozerd join .*\n)+`)

// The second run of a page's setup succeeds, and changes neither the cluster nor a local file.
func TestSetupsRunTwice(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "git", "openssl")
	printed.Scripts(t, repository, printed.InShell, func(setup printed.Setup, script string) {
		t.Run(setup.Page, func(t *testing.T) {
			t.Parallel()
			script := joins.ReplaceAllString(script, "${0}start_nodes\n")
			var s *shell
			if strings.Contains(setup.Given+script, "start_nodes") {
				s = newShell(t)
				s.prepare("export DOOZER_CLIENT_FILE=$PWD/admin")
			} else {
				s = newAdminShell(t)
			}
			s.runOnMachines("given", setup.Given)
			s.runOnMachines("first", script)
			first := s.state()
			s.runOnMachines("second", script)
			second := s.state()

			all := maps.Clone(first)
			maps.Copy(all, second)
			for _, name := range slices.Sorted(maps.Keys(all)) {
				if first[name] != second[name] {
					t.Errorf("the second run has changed %s from %q to %q", name, first[name], second[name])
				}
			}
		})
	})
}

// runOnMachines runs a script in a new shell, in which each command has to succeed. The machines of the
// manual get loopback addresses.
func (s *shell) runOnMachines(name, script string) {
	s.t.Helper()
	network := s.host[:strings.LastIndex(s.host, ".")+1]
	s.save("script.log", strings.ReplaceAll(readFile(s.t, "testdata/machines.sh")+script, "10.0.0.", network))
	s.do(step{fmt.Sprintf(`unset "${!GIT_@}"; HOME=$PWD REPOSITORY='%s' bash -e -o pipefail script.log >%s.log 2>&1; echo $?`,
		s.inRepository("."), name), "0"})
}

// managed matches the files of the tree that have to keep even their revisions. The slots have the
// members' ids, which change at a restart.
var managed = regexp.MustCompile(`^/ctl/(user|quota|cal)/`)

// state returns the files of the tree except those that the nodes write, and the files of the shell's
// folder except logs and journals.
func (s *shell) state() map[string]string {
	t := s.t
	t.Helper()
	state := make(map[string]string)
	assert.Equal(t, nil, filepath.WalkDir(s.dir, func(path string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case e.IsDir() && e.Name() == "data":
			return filepath.SkipDir
		case e.Type().IsRegular() && filepath.Ext(path) != ".log":
			state["the local file "+path] = fmt.Sprintf("%x", sha256.Sum256([]byte(readFile(t, path))))
		}
		return nil
	}))

	cfg, addr, err := client.Config{Patient: true}.WithFile(strings.TrimSpace(s.run(`echo "$DOOZER_CLIENT_FILE"`)))
	assert.Equal(t, nil, err)
	admin, err := cfg.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer admin.Close()
	for f, err := range admin.Walk(t.Context(), "/**") {
		assert.Equal(t, nil, err)
		if managed.MatchString(f.Path) {
			state[f.Path] = fmt.Sprintf("%s at %d", f.Value, f.Rev)
		} else if !ctl.Contains(f.Path) || f.Path == ctl.Durable {
			state[f.Path] = "the value " + string(f.Value)
		}
	}
	return state
}
