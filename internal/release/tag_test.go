package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// enterTaggedRepository changes to a new repository with the files that tag.sh reads, and tags it as
// 1.2.3. It returns the script's path.
func enterTaggedRepository(t *testing.T) (script string) {
	t.Helper()
	script, err := filepath.Abs("tag.sh")
	assert.Equal(t, nil, err)
	dir := t.TempDir()
	paths := says(t, "git", "-C", "../..", "ls-files", "LICENSE", "cmd/doozer-etcd/go.mod", "client/typescript")
	for path := range strings.FieldsSeq(paths) {
		assert.Equal(t, nil, os.MkdirAll(filepath.Join(dir, filepath.Dir(path)), 0o700))
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, path), []byte(readText(t, path)), 0o600))
	}

	t.Chdir(dir)
	git(t, "init", "-q")
	git(t, "config", "user.name", "Test")
	git(t, "config", "user.email", "test@localhost")
	git(t, "add", "-A")
	setNumber(t, "1.2.3")
	assert.Equal(t, "v1.2.3\n", says(t, script))
	return script
}

// npm needs package.json at the top of a git dependency, and builds it with the script "prepare".
func TestTagForNpm(t *testing.T) {
	enterTaggedRepository(t)
	assert.Equal(t, []string{"LICENSE", "README.md", "package.json", "src", "tsconfig.json"},
		strings.Fields(says(t, "git", "ls-tree", "--name-only", "npm-v1.2.3")))
	assert.Equal(t, "", says(t, "git", "diff", "v1.2.3:client/typescript/src", "npm-v1.2.3:src"))
	assert.T(t, strings.Contains(says(t, "git", "show", "npm-v1.2.3:package.json"), `"prepare": "tsc && `))
	assert.T(t, strings.Contains(says(t, "git", "show", "npm-v1.2.3:README.md"), "/blob/v1.2.3/doc/clients.md"))
	assert.Equal(t, "", says(t, "git", "status", "--porcelain"))
}

func TestTaggingAgainMovesNoTag(t *testing.T) {
	script := enterTaggedRepository(t)
	first := says(t, "git", "show-ref", "--tags")
	t.Setenv("GIT_COMMITTER_DATE", "2020-01-01T00:00:00Z") // so that new commits would differ
	assert.Equal(t, "v1.2.3\n", says(t, script))
	assert.Equal(t, first, says(t, "git", "show-ref", "--tags"))

	// An interrupted run is completed.
	git(t, "tag", "-d", "npm-v1.2.3")
	says(t, script)
	tags := []string{"v1.2.3", "cmd/doozer-etcd/v1.2.3", "npm-v1.2.3"}

	// Each tag of an earlier commit stops the script before it adds any.
	git(t, "commit", "-q", "--allow-empty", "-m", "a late fix")
	for _, tag := range tags {
		before := says(t, "git", "show-ref", "--tags")
		out, err := exec.CommandContext(t.Context(), script).CombinedOutput()
		assert.T(t, err != nil && strings.Contains(string(out), ": "+tag+" is the tag of another commit"), string(out))
		assert.Equal(t, before, says(t, "git", "show-ref", "--tags"))
		git(t, "tag", "-d", tag)
	}
}
