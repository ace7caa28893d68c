//go:build unix

package savedcopy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

var (
	source = Source{Addresses: []string{"a:1"}, Glob: "/**", User: "web"}
	noon   = time.Date(2026, 10, 1, 12, 0, 0, 0, time.UTC)
	files  = []File{{"/a", 3, []byte("<é>\n")}, {"/b", 4, []byte{0xff}}, {"/c", 5, []byte{}}}
)

func writtenCopy(t *testing.T, name string) *Copy {
	t.Helper()
	c, err := Open(name, source)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, c.Write(Content{7, noon.Add(time.Millisecond), slices.Values(files), "A"}))
	return c
}

func TestWriteRenewAndRead(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	info, err := os.Stat(c.Name())
	assert.Equal(t, nil, err)
	assert.Equal(t, os.FileMode(0o600), info.Mode())
	assert.T(t, c.Renew(noon.Add(72*time.Hour)))
	got, err := c.Read("A")
	assert.Equal(t, nil, err)
	assert.Equal(t, files, slices.Collect(got.Files))
	assert.T(t, got.Rev == 7 && got.Time.Equal(noon.Add(72*time.Hour)), got)

	// Another process writes an older state. That must not get the time of this one.
	other, err := Open(c.Name(), source)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, other.Write(Content{6, noon, slices.Values(files[:0]), "A"}))
	assert.T(t, !c.Renew(noon.Add(73*time.Hour)))
	got, err = c.Read("A")
	assert.T(t, err == nil && got.Time.Equal(noon), got, err)
}

func TestUnusableCopies(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	text, err := os.ReadFile(c.Name())
	assert.Equal(t, nil, err)
	for n := range len(text) - 1 { // the last byte is a line end
		_, err := decodeCopy(text[:n], source, "")
		assert.NotEqual(t, nil, err, n)
	}
	for _, edit := range [][3]string{
		{`"version":1`, `"version":2`, "later release"},
		{`"time"`, `"when"`, "not a saved copy"},
		{`"files"`, `"paths"`, "not a saved copy"},
		{`"/b"`, `"/a"`, "damaged"},
		{`"base64"`, `"hex"`, "damaged"},
	} {
		_, err := decodeCopy([]byte(strings.Replace(string(text), edit[0], edit[1], 1)), source, "")
		assert.T(t, err != nil && strings.Contains(err.Error(), edit[2]), edit, err)
	}

	assert.Equal(t, nil, os.Chmod(c.Name(), 0o666))
	_, err = c.Read("A")
	assert.T(t, err != nil && strings.Contains(err.Error(), "other users"), err)
}

func TestRemoveLeavesOtherSources(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	other, err := Open(c.Name(), Source{source.Addresses, source.Glob, "wbe"})
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, other.Remove())
	_, err = c.Read("A")
	assert.Equal(t, nil, err)
}

// A link stays a link, and nothing but a regular file is replaced.
func TestNames(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(dir, "link")
	assert.Equal(t, nil, os.Symlink("target", link))
	assert.Equal(t, "target", filepath.Base(writtenCopy(t, link).Name()))
	assert.Equal(t, nil, os.Symlink("loop", filepath.Join(dir, "loop")))
	for _, name := range []string{"", dir, filepath.Join(dir, "none", "copy"), filepath.Join(dir, "loop")} {
		_, err := Open(name, source)
		assert.NotEqual(t, nil, err, name)
	}
}

// A killed process leaves a temporary file, which has the values, too.
func TestTemporaryFilesGoAway(t *testing.T) {
	dir := t.TempDir()
	ages := map[string]time.Duration{".copy.doozer-1": time.Hour, ".copy.doozer-2": 0, "other": time.Hour}
	for name, age := range ages {
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		assert.Equal(t, nil, os.Chtimes(filepath.Join(dir, name), time.Time{}, time.Now().Add(-age)))
	}
	left := func() (names []string) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
		return names
	}

	c := writtenCopy(t, filepath.Join(dir, "copy"))
	assert.Equal(t, []string{".copy.doozer-2", "copy", "other"}, left())
	assert.Equal(t, nil, c.Remove())
	assert.Equal(t, []string{"other"}, left())
}

// A copy without a cluster, as release 1.1.0 wrote it, opens after a new address and with fsGroup.
func TestOldCopyInNewPod(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	const old = `{"version":1,"time":"2026-10-01T12:00:00Z","addresses":["a:1","b:1"],"glob":"/**","user":"web",
		"rev":7,"files":[{"path":"/c","rev":5,"value":""}]}`
	assert.Equal(t, nil, os.WriteFile(c.Name(), []byte(old), 0))
	assert.Equal(t, nil, os.Chown(c.Name(), -1, os.Getegid()))
	assert.Equal(t, nil, os.Chmod(c.Name(), 0o660))
	got, err := c.Read("")
	assert.Equal(t, nil, err)
	assert.Equal(t, files[2:], slices.Collect(got.Files))
}

func TestOnlyAnotherClusterCannotEmptyCopy(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	for clusters, empties := range map[[2]string]bool{
		{"A", "A"}: true, {"", "A"}: true, {"A", ""}: true, {"A", "B"}: false,
	} {
		assert.Equal(t, nil, c.Write(Content{7, noon, slices.Values(files), clusters[0]}))
		err := c.Write(Content{8, noon, slices.Values(files[:0]), clusters[1]})
		assert.Equal(t, empties, err == nil, clusters, err)
		got, err := c.Read("")
		assert.Equal(t, nil, err)
		assert.Equal(t, empties, len(slices.Collect(got.Files)) == 0, clusters)
	}
}

func TestClusterAtOtherAddresses(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	c.source.Addresses = []string{"b:1"}
	for cluster, isUsable := range map[string]bool{"A": true, "B": false, "": false} {
		_, err := c.Read(cluster)
		assert.Equal(t, isUsable, err == nil, cluster, err)
	}
}

func TestOnlyCopiesAreReplaced(t *testing.T) {
	c := writtenCopy(t, filepath.Join(t.TempDir(), "copy"))
	for text, isCopy := range map[string]bool{
		"": true, `{"vers`: true, `{ "version": 2, "time": "x`: true, `{"version":1,"db":"mine"}`: false, "A=1": false,
	} {
		assert.Equal(t, nil, os.WriteFile(c.Name(), []byte(text), 0))
		err := c.Write(Content{8, noon, slices.Values(files), "A"})
		assert.Equal(t, isCopy, err == nil, text, err)
	}
}
