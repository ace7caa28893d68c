package browser

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// With the real commands, Changes names moves, admits that it lacks a part of an import, and finds texts.
func TestBrowserDescribesCommands(t *testing.T) {
	t.Parallel()
	findChromium(t)
	d := &dailyWork{t: t, Cluster: testcluster.ForTest(t, testcluster.Config{
		Members: 1, Rights: []string{"write /**"}, Flags: []string{"-hist", "1200"},
	})}
	importFiles := func(dir string, n int) {
		var lines strings.Builder
		for i := range n {
			fmt.Fprintf(&lines, "{\"path\":\"/Key%d.json\",\"value\":\"1\"}\n", i)
		}
		name := filepath.Join(t.TempDir(), "files.jsonl")
		assert.Equal(t, nil, os.WriteFile(name, []byte(lines.String()), 0o644))
		d.doozer("import", "-f", name, dir)
	}
	const reason = "Retired in March, as agreed: why keep /prod/* if none of the seven teams reads it any longer?"
	rows := texts("#changes > .log > li > :is(.kind, .name)")
	importFiles("/big", 1500)
	b := d.logIn("any:"+d.Admin.Secret, 1280)
	b.visit("#changes")
	b.untilSays("#changes .summary", "at least ")
	b.press("Older changes")
	b.until(rows+".slice(0, 2)", []any{"import", "1,500 files in /big/"})

	importFiles("/prod", 44)
	d.doozer("mv", "-m", reason, "/prod", "/archive/prod")
	importFiles("/live", 30)
	d.doozer("put", "/live/Key7.json", "2")
	b.until(rows+".slice(0, 6)",
		[]any{"set", "/live/Key7.json", "import", "30 files in /live/", "mv", "44 files from /prod to /archive/prod"})
	b.endStep("move")

	b.press("Show differences")
	b.until(texts("#changes .difference .diff")+".length", 30.0)
	b.press("Hide files")

	b.eval(`document.querySelectorAll("#changes .back button")[1].click()`)
	b.untilSays(".confirm .warning", "Changed again since, and left alone: /live/Key7.json.")
	b.untilDialogFits("undo-import")
	b.press("Delete 29 files")
	b.untilSays("#changes .notice", "is undone, except for /live/Key7.json.")
	b.until(rows+"[0]", "undo")

	b.typed("#changes .filter", "retired march")
	b.until(rows, []any{"mv", "44 matching files from /prod to /archive/prod"})
	b.typed("#changes .filter", "key1499")
	b.until(rows, []any{"import", "/big/Key1499.json"})
	for _, c := range []struct {
		filter string
		rows   []any
	}{
		{"import /LIVE", []any{"import", "30 matching files in /live/"}},
		{reason, []any{"mv", "44 matching files from /prod to /archive/prod"}},
		{"/LIVE/key7", []any{"set", "/live/Key7.json", "import", "/live/Key7.json"}},
		{"March, as", []any{"mv", "44 matching files from /prod to /archive/prod"}},
	} {
		b.visit("#changes?filter=" + url.QueryEscape(c.filter))
		b.until(rows, c.rows)
	}

	// A file that moves back counts once.
	b.press("Undo")
	b.until(texts(".confirm h3")+".length", 44.0)
	b.press("Move 44 files back")
	b.untilSays("#changes .notice", "is undone.")
	b.visit("#changes")
	b.until(rows+".slice(0, 2)", []any{"undo", "44 files from /archive/prod to /prod"})

	b.typed("#changes .filter", "app@127")
	b.untilSays("#changes > .quiet", "No recent changes match.")
	db, err := d.User.Dial(t.Context())
	assert.Equal(t, nil, err)
	defer db.Close()
	d.db = db
	d.put("/by-user", "1")
	b.until(rows, []any{"set", "/by-user"})
}
