package release

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/doc"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// All files that a release names exist.
func TestFilesThatAreNamed(t *testing.T) {
	t.Chdir("../..")
	named := regexp.MustCompile(` (?:\./)?((?:internal|doc)/[\w./*-]+|LICENSE|[A-Z]+\.md)`)
	for _, path := range []string{"internal/release/nfpm.yaml", "internal/release/etcd/nfpm.yaml"} {
		text, err := os.ReadFile(path)
		assert.Equal(t, nil, err)
		all := named.FindAllSubmatch(text, -1)
		assert.T(t, len(all) > 5, path, len(all))
		for _, m := range all {
			found, err := filepath.Glob(string(m[1]))
			assert.Equal(t, nil, err)
			if len(found) == 0 {
				t.Errorf("%s names %s, and there is no such file", path, m[1])
			}
		}
	}
}

// The image with both programs differs from the node's image only by doozer-etcd and its port.
func TestImageWithEtcd(t *testing.T) {
	instructions := func(path string) string {
		text, err := os.ReadFile(path)
		assert.Equal(t, nil, err)
		return regexp.MustCompile(`(?m)^#.*\n`).ReplaceAllString(string(text), "")
	}
	want := strings.NewReplacer(
		" /bin/\n", " $TARGETPLATFORM/doozer-etcd /bin/\n",
		":8080\n", ":8080 DOOZERD_ETCD=:2379\n",
		" 8080\n", " 8080 2379\n",
	).Replace(instructions("Containerfile"))
	assert.Equal(t, want, instructions("etcd/Containerfile.node"))
}

func TestPatchedGoBuildsPackages(t *testing.T) {
	testenv.NeedsTool(t, "make")
	testenv.TrackFile(t, "../../Makefile")
	testenv.TrackFile(t, "release.mk")
	for patched, builds := range map[string]int{"go1.9.0": 0, "go1.100.1": 2} {
		commands := says(t, "make", "-n", "-C", "../..", "static", "product", "VERSION=v1", "PATCHED_GO="+patched)
		assert.Equal(t, builds, strings.Count(commands, "GOTOOLCHAIN="+patched), commands)
	}
}

// The package has each page that "doozer help" has.
func TestPackageHasAllPages(t *testing.T) {
	config := readText(t, "internal/release/nfpm.yaml")
	assert.Equal(t, nil, fs.WalkDir(doc.Pages, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		folder := filepath.Dir("doc/" + name)
		if !strings.Contains(config, "src: doc/"+name+",") && !strings.Contains(config, "src: "+folder+"/*.md,") {
			t.Errorf("add doc/%s to the contents in internal/release/nfpm.yaml", name)
		}
		return nil
	}))
}

// systemd never retries a service that has reached its limit of starts, and counts the starts that another unit causes.
func TestServicesHaveNoStartLimit(t *testing.T) {
	units, err := filepath.Glob("*/*.service")
	assert.T(t, err == nil && len(units) >= 4, units, err)
	for _, unit := range units {
		text, err := os.ReadFile(unit)
		assert.Equal(t, nil, err)
		section, _, _ := strings.Cut(string(text), "[Service]")
		assert.T(t, strings.Contains(section, "\nStartLimitIntervalSec=0\n"), unit)
	}
}
