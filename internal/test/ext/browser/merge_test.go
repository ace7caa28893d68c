package browser

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/web"
)

// mergeCase has the base, and the texts of the two sides.
type mergeCase [3]string

// mergeAll returns the page's merge of each case: a string, or nil for a conflict. The order of
// the sides must not matter.
func (b *tab) mergeAll(cases []mergeCase) []any {
	b.t.Helper()
	list, err := json.Marshal(cases)
	assert.Equal(b.t, nil, err)
	return b.eval(`import("/static/merge.js").then(({ merge }) => ` + string(list) + `.map(([base, a, b]) => {
	  const merged = merge(base, a, b);
	  if (merged !== merge(base, b, a)) throw new Error("the order matters: " + JSON.stringify([base, a, b]));
	  return merged;
	}))`).([]any)
}

func TestBrowserMerges(t *testing.T) {
	t.Parallel()
	route := func(name string, isOn bool) string {
		return fmt.Sprintf("- enabled: %v\n  name: %s\n  host: a\n  port: 80\n", isOn, name)
	}
	x, y, z := route("x", true), route("y", true), route("z", true)
	long := strings.Repeat("new\n", 2000)
	b := browse(t, start(t, web.Config{Store: newWriter(t).Store}))
	for texts, want := range map[mergeCase]any{
		{"a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n"}:               "A\nb\nC\n",
		{"a\nb\nc", "A\nb\nc", "a\nb\nc\nd"}:                  "A\nb\nc\nd",
		{"a\nb\nc", "A\nb\nc", "A\nb\nC"}:                     "A\nb\nC",
		{"a\nb", "x\na\nb", "a\nB"}:                           "x\na\nB",
		{"a\nb\n", long + "a\nb\n", "a\nB\n"}:                 long + "a\nB\n",
		{"a", "a", "b"}:                                       "b",
		{"a", "b", "c"}:                                       nil,
		{"", "b\n", "c"}:                                      nil,
		{"a\nb", "A\nb", "a\nB"}:                              nil,
		{"a\nb\n", "a\n", "a\nb\nc\n"}:                        nil,
		{"a\n", "A\nb\n", "a\nb\n"}:                           nil,
		{"a\n", "a\nb\n", "a\nc\n"}:                           nil,
		{"a\nb\nc", "a\nc", "a\nB\nc"}:                        nil,
		{"a\nb\nc", "c", "a\nx\nb\nc"}:                        nil,
		{x + y + z, route("x", false) + y + z, x + y}:         route("x", false) + y,
		{x + y + z, route("x", false) + y + z, y + z}:         nil,
		{x + y, strings.Replace(x, "80", "81", 1) + y, y + z}: nil, // git gives the port to y
		{x + y, strings.Replace(x, "80", "81", 1) + y, y + x}: nil, // here too
		{"a\na\nb\nc\n", "a\nb\nc\n", "a\nb\nc\nsomething\n"}: nil, // each side may have deleted another "a"
	} {
		if got := b.mergeAll([]mergeCase{texts})[0]; got != want {
			t.Errorf("%.200q: got %#v, want %#v", texts, got, want)
		}
	}
}

// The page's merge has a conflict wherever git has one, and otherwise git's text or a conflict.
func TestBrowserMergesAsGitDoes(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "git")
	b := browse(t, start(t, web.Config{Store: newWriter(t).Store}))
	merges := make(map[mergeCase]any)
	for seed, kind := range []struct {
		name  string
		draw  func(editor) mergeCase
		cases int
		least int // percent of the cases that have to merge
	}{
		{"separate settings", editor.separateSettings, 100, 100},
		{"separate entries", editor.separateEntries, 100, 100},
		{"settings", editor.settings, 300, 40},
		{"lists", editor.lists, 1500, 20},
		{"few different lines", editor.fewLines, 1000, 10},
	} {
		e := editor{rand.New(rand.NewPCG(uint64(seed), 0))}
		cases := make([]mergeCase, kind.cases)
		for i := range cases {
			cases[i] = kind.draw(e)
		}
		merged := 0
		for i, got := range b.mergeAll(cases) {
			if got != nil {
				merges[cases[i]] = got
				merged++
			}
		}
		t.Logf("%s: %d of %d merged", kind.name, merged, kind.cases)
		assert.T(t, merged*100 >= kind.least*kind.cases, kind.name, "too few were merged")
	}

	dir := t.TempDir()
	for texts, got := range merges { // last, because the window has a time limit
		if want := mergeByGit(t, dir, texts); got != want {
			t.Errorf("%q\nmerged: %q\ngit:    %q", texts, got, want)
		}
	}
}

// mergeByGit returns git's text, which has markers if there is a conflict.
func mergeByGit(t *testing.T, dir string, c mergeCase) string {
	t.Helper()
	for i, name := range []string{"base", "mine", "theirs"} {
		os.Remove(filepath.Join(dir, name)) // ext4 flushes a file that is truncated and written again
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), []byte(c[i]), 0o600))
	}
	git := exec.CommandContext(t.Context(), "git", "merge-file", "--stdout", "mine", "base", "theirs")
	git.Dir = dir
	text, err := git.Output()
	if err != nil && !strings.Contains(string(text), "<<<<<<<") {
		t.Fatal("git merge-file:", err)
	}
	return string(text)
}

// editor draws texts and edits of them.
type editor struct{ *rand.Rand }

func (e editor) pick(from ...string) string { return from[e.IntN(len(from))] }

func (e editor) setting() string { return fmt.Sprintf("key%d = %d\n", e.Uint32(), e.IntN(3)) }

// entryFormats are entries of lists, with the name in different places.
var entryFormats = []string{
	"- enabled: %[2]s\n  name: n%[1]d\n  port: %[3]s\n",
	"- name: n%[1]d\n  enabled: %[2]s\n  port: %[3]s\n  tls: true\n",
	"  {\n    \"enabled\": %[2]s,\n    \"port\": %[3]s,\n    \"name\": \"n%[1]d\"\n  },\n",
	"[[route]]\nname = \"n%[1]d\"\nenabled = %[2]s\nport = %[3]s\n\n",
}

// entries returns a source of entries in one format. Most of them differ only by their names.
func (e editor) entries() func() string {
	format := e.pick(entryFormats...)
	return func() string {
		return fmt.Sprintf(format, e.Uint32(), e.pick("true", "true", "true", "false"), e.pick("80", "80", "80", "443"))
	}
}

// changeEntry changes one value of an entry.
func (e editor) changeEntry(entry string) string {
	if e.IntN(2) == 0 && strings.Contains(entry, " 80") {
		return strings.Replace(entry, " 80", " 443", 1)
	}
	return strings.NewReplacer("true", "false", "false", "true").Replace(entry)
}

func drawItems(n int, item func() string) []string {
	items := make([]string, n)
	for i := range items {
		items[i] = item()
	}
	return items
}

// editApart changes an item on each side, with at least one other item between the two.
func (e editor) editApart(base []string, change func(string) string) mergeCase {
	mine, theirs := slices.Clone(base), slices.Clone(base)
	i := e.IntN(len(base) - 2)
	j := i + 2 + e.IntN(len(base)-i-2)
	mine[i], theirs[j] = change(base[i]), change(base[j])
	return mergeCase{strings.Join(base, ""), strings.Join(mine, ""), strings.Join(theirs, "")}
}

// editAnywhere makes up to three edits on each side. Sometimes both sides share a further one, and
// sometimes the texts lack the final line feed.
func (e editor) editAnywhere(n int, item func() string, change func(string) string) (c mergeCase) {
	base := drawItems(n, item)
	shared, end := e.editItems(base, e.IntN(5)/4, item, change), e.pick("", "", "", "\n")
	for i, items := range [][]string{base, e.editItems(shared, 1+e.IntN(3), item, change), e.editItems(shared, 1+e.IntN(2), item, change)} {
		c[i] = strings.TrimSuffix(strings.Join(items, ""), end)
	}
	return c
}

// editItems changes, deletes, inserts, copies or moves items.
func (e editor) editItems(items []string, edits int, item func() string, change func(string) string) []string {
	items = slices.Clone(items)
	for ; edits > 0 && len(items) > 0; edits-- {
		i := e.IntN(len(items))
		switch chosen := items[i]; e.IntN(8) {
		case 0, 1, 2:
			items[i] = change(chosen)
		case 3, 4:
			items = slices.Delete(items, i, i+1)
		case 5:
			items = slices.Insert(items, e.IntN(len(items)+1), drawItems(1+e.IntN(3), item)...)
		case 6:
			items = slices.Insert(items, e.IntN(len(items)+1), chosen)
		case 7:
			items = slices.Insert(slices.Delete(items, i, i+1), e.IntN(len(items)), chosen)
		}
	}
	return items
}

func (e editor) separateSettings() mergeCase {
	return e.editApart(drawItems(3+e.IntN(20), e.setting), func(line string) string {
		return e.pick("", "# "+line, e.setting())
	})
}

func (e editor) separateEntries() mergeCase {
	return e.editApart(drawItems(3+e.IntN(8), e.entries()), e.changeEntry)
}

func (e editor) settings() mergeCase {
	line := func() string { return e.pick(e.setting(), e.setting(), e.setting(), "\n") }
	return e.editAnywhere(10+e.IntN(30), line, func(old string) string { return "# " + old })
}

func (e editor) lists() mergeCase { return e.editAnywhere(2+e.IntN(9), e.entries(), e.changeEntry) }

func (e editor) fewLines() mergeCase {
	line := func() string { return e.pick("a\n", "a\n", "b\n", "c\n", fmt.Sprintln(e.IntN(20))) }
	return e.editAnywhere(3+e.IntN(20), line, func(string) string { return line() })
}
