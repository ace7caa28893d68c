package browser

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/chromedp/chromedp"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// undoCase is a history of the directory $D, and the result of taking back its last change.
type undoCase struct {
	name    string
	history string           // for the shell. `files FIRST LAST VALUE` prints a source for import
	says    string           // before the first undo
	want    []map[string]int // after each undo: how many files have each value
}

var undoCases = []undoCase{
	{
		name:    "import",
		history: `files 1 200 good | doozer import - $D; files 1 200 bad | doozer import -f - $D`,
		says:    "changes by 127.0.0.1 (200 files)",
		want:    []map[string]int{{"good": 200}},
	},
	{
		name:    "large-push",
		history: `files 1 500 good | doozer import - $D; files 401 1000 bad | doozer import -f -delete -trust-lines - $D`,
		says:    "the whole import",
		want:    []map[string]int{{"good": 500}, {"bad": 600}},
	},
	{
		name: "large-values",
		history: `for f in a b c; do printf 'large%1100000s\377' '' | doozer set $D/d/$f 0; done
			doozer touch $D/d/empty; doozer touch $D/stays; doozer deldir -f $D/d`,
		says: "is not one transaction, but 3",
		want: []map[string]int{{"large": 3, "": 2}, {"": 1}, {"large": 3, "": 2}},
	},
	{
		name: "same-values",
		history: `files 1 60 good | doozer import - $D; doozer del $D/60 -1
			seq 59 | sed "s|.*|set $D/& -1 good|" | doozer txn; doozer put $D/1 good`,
		want: []map[string]int{{"good": 60}},
	},
	{
		name:    "deletion-by-a-user",
		history: `files 1 2 good | doozer import - $D; ann del $D/1 -1`,
		says:    "changes by ann@127.0.0.1 (1 file)",
		want:    []map[string]int{{"good": 2}},
	},
	{
		name: "undo-by-a-user",
		history: `doozer put $D/keys/db leaked; old=$(doozer put $D/a old)
			doozer del $D/a -1; doozer put $D/a/b new; doozer put $D/keys/db replaced; ann undo -f -r $old $D`,
		says: "the whole undo",
		want: []map[string]int{{"new": 1, "replaced": 1}},
	},
	{
		name:    "lock",
		history: `doozer put $D/a good; doozer put $D/a bad; doozer lock -lease 1m $D/lock true`,
		want:    []map[string]int{{"good": 1}},
	},
}

// The verb and the page take back the same.
func TestUndoCases(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	const secret = "the-secret-for-all-writes"
	n := webtest.StartLoneNode(t, "DOOZER_RWSECRET="+secret, "DOOZER_ROSECRET=the-secret-for-all-reads")
	home := t.TempDir()
	shell := func(dir, script string) string {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", `
			files() { seq $1 $2 | sed 's|.*|{"path":"/&","value":"'$3'"}|'; }
			ann() { DOOZER_USER=$(cat ann) doozer "$@"; }
			`+script)
		cmd.Dir, cmd.Env = home, append(cmd.Environ(), "D="+dir, "DOOZER_URI="+n.Addr, "DOOZER_RWSECRET="+secret)
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, dir, script, string(out))
		return string(out)
	}
	shell("", `doozer user add ann write '/**' none '/*/*/keys/**' >ann`)
	c, err := client.Config{Secret: secret}.Dial(t.Context(), n.Addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	b := browse(t, strings.Replace(n.Web, "http://", "http://:"+secret+"@", 1))
	b.do(chromedp.Navigate(n.Web))

	for way, takeBack := range map[string]func(dir string) (said string){
		"verb": func(dir string) string { return shell(dir, "doozer undo -f $D") },
		"page": func(dir string) string {
			b.visit("#/none")
			b.until(text("#file .facts"), "There is no file here.")
			b.visit("#" + dir)
			b.press("Undo the last change")
			b.until(`document.querySelectorAll(".confirm .danger").length`, 1.0)
			said := b.eval(texts(".confirm p"))
			b.press(fmt.Sprint(b.eval(text(".confirm .danger"))))
			b.until(`/^The change of revision \d+ is undone in [^,]*$/.test(`+undated("#file .notice")+`)`, true)
			return fmt.Sprint(said)
		},
	} {
		for _, one := range undoCases {
			dir := "/" + way + "/" + one.name
			shell(dir, one.history)
			for i, want := range one.want {
				said := takeBack(dir)
				assert.T(t, i > 0 || strings.Contains(said, one.says), dir, fmt.Sprintf("%.1000s", said))
				got := make(map[string]int)
				for f, err := range c.Walk(t.Context(), dir+"/**") {
					assert.Equal(t, nil, err)
					got[strings.TrimRight(strings.ToValidUTF8(string(f.Value), ""), " ")]++
				}
				assert.Equal(t, want, got, dir, i)
			}
		}
	}
}
