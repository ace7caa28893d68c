package recipes

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// languages has the order of the commands that recipe.build returns.
var languages = [3]string{"go", "python", "javascript"}

// A variant changes a recipe's programs as a user would, so that a test can choose their parameters,
// clock and job. For each language, it has pairs of an old and a new text. The new texts can call the
// functions in testdata/hooks.*, which read the environment:
//
//   - setting returns the variable of that name, or else the usual value.
//   - The fake clock returns the Unix times in CLOCK, one for each call, and then stays at the last.
//   - The fake job returns "ok", unless its input is "fail" or "large". The input "until the signal" makes
//     it wait for SIGTERM, and "until the gate opens" for the file that GATE names.
type variant [len(languages)][]string

var (
	tickVariant = variant{
		{"const (", "var (", "period  = 1 ", `period = setting("PERIOD", 1) `, "maxSkew = 60", "maxSkew int64 = 60",
			"time.Now().Unix()", "fakeClock()"},
		{"PERIOD = 1 ", `PERIOD = setting("PERIOD", 1) `, "time.time()", "fake_clock()"},
		{"period = 1;", `period = setting("PERIOD", 1);`, "Date.now() / 1000", "fakeClock()"},
	}
	queueVariant = variant{
		{`"encoding/hex"`, "", "defer stop()", "defer stop(); stopped = ctx",
			"result := hex.EncodeToString(input)", "result, err := fakeJob(input); if err != nil { return err }"},
		{"job.value.hex()", "fake_job(job.text, stop.is_set)"},
		{`Buffer.from(job.value).toString("hex")`, "await fakeJob(job.text, signal)"},
	}
	shardsVariant = variant{
		{"const (", "var (", "shards = 8", `shards = setting("SHARDS", 8)`, "warmUp = 6", `warmUp = time.Duration(setting("WARM_UP", 1))`},
		{"SHARDS = 8", `SHARDS = setting("SHARDS", 8)`, "WARM_UP = 6", `WARM_UP = setting("WARM_UP", 1)`},
		{"shards = 8", `shards = setting("SHARDS", 8)`, "warmUp = 6", `warmUp = setting("WARM_UP", 1)`},
	}
)

// build returns the commands that run a variant of the recipe in each language. The zero variant is the
// recipe as it is.
func (r recipe) build(t *testing.T, v variant) [][]string {
	testenv.NeedsTool(t, "python3", "node")
	webtest.TrackFolder(t, webtest.Repository+"/client")
	folder, dir := webtest.Repository+"/"+examples+r.folder, webtest.BundleTypeScript(t)
	write := func(name, text string) string {
		assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	var paths []string
	for i, name := range []string{"main.go", r.python, r.script} {
		text := webtest.ReadFile(t, folder+"/"+name)
		for edit := range slices.Chunk(v[i], 2) {
			require.Contains(t, text, edit[0])
			text = strings.Replace(text, edit[0], edit[1], 1)
		}
		if i > 0 && len(v[i]) > 0 {
			text = webtest.ReadFile(t, "testdata/hooks"+filepath.Ext(name)) + text
		}
		paths = append(paths, write(name, text))
	}
	hooks := write("hooks.go", webtest.ReadFile(t, "testdata/hooks.go"))
	return [][]string{{buildGo(t, folder, paths[0], hooks)}, {"python3", paths[1]}, {"node", paths[2]}}
}

// withEnv returns a command that has further variables.
func withEnv(command []string, variables ...string) []string {
	return slices.Concat([]string{"env"}, variables, command)
}

// inEachLanguage runs a test for each program of a variant, in parallel, each on a node of its own.
func (r recipe) inEachLanguage(t *testing.T, v variant, test func(c *crew, command []string)) {
	t.Parallel()
	for i, command := range r.build(t, v) {
		t.Run(languages[i], func(t *testing.T) {
			t.Parallel()
			test(newCrew(t, 1, r.rule), command)
		})
	}
}
