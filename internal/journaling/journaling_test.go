package journaling

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// Each file and function that the package comment names exists.
func TestCommentNamesCode(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	assert.Equal(t, nil, err)
	text := strings.Join(strings.Fields(strings.ReplaceAll(string(doc), "//", "")), " ")
	places := regexp.MustCompile(`\(([\w/]+\.go): ([\w, ]+)\)`).FindAllStringSubmatch(text, -1)
	assert.Equal(t, strings.Count(text, ".go"), len(places), "each file must stand as in (path.go: name, name)")

	for _, place := range places {
		path, names := place[1], place[2]
		code, err := os.ReadFile(path)
		if err != nil {
			code, err = os.ReadFile("../../" + path)
		}
		if err != nil {
			t.Errorf("doc.go names %s, and there is no such file", path)
			continue
		}
		for name := range strings.SplitSeq(names, ", ") {
			if !regexp.MustCompile(`(?m)^func (\([^)]*\) )?` + name + `\(`).Match(code) {
				t.Errorf("doc.go names %s in %s, and there is no such function", name, path)
			}
		}
	}
}

// A node does not write its journal itself, and the command line builds on systems without
// journals.
func TestProgramsLinkNoWriter(t *testing.T) {
	const module = "github.com/ha/doozer/"
	for program, unwanted := range map[string][]string{
		"cmd/doozerd": {"internal/journaling/writer"},
		"cmd/doozer":  {"internal/journaling/writer", "internal/journaling/child", "journal"},
	} {
		out, err := exec.Command("go", "list", "-deps", module+program).CombinedOutput()
		assert.Equal(t, nil, err, string(out))
		linked := strings.Fields(string(out))
		for _, name := range unwanted {
			assert.Tf(t, !slices.Contains(linked, module+name), "%s links %s, and must not", program, name)
		}
	}
}
