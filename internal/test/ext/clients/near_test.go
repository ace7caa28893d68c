package clients

import (
	"os/exec"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// ruleTable returns the path of a table with a rule that all clients follow.
func ruleTable(t *testing.T, name string) string {
	t.Helper()
	table := absolute(t, clients+"/testdata/"+name+".json")
	testenv.TrackFile(t, table)
	return table
}

func TestPythonUsesNearNode(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"near.py", ruleTable(t, "near"))...)
	})
}

func TestTypeScriptUsesNearNode(t *testing.T) {
	t.Parallel()
	checkTypeScriptRule(t, "near", "survey.ts")
}

// checkTypeScriptRule runs the test program with a name on the table with that name, and on the
// module that has the rule.
func checkTypeScriptRule(t *testing.T, name, module string) {
	t.Helper()
	dir := webtest.BundleTypeScript(t, "tests/"+name+".mjs", "tests/fake_node.mjs", "tests/stalls.mjs")
	rule := api.Build(api.BuildOptions{ // the package does not export it
		EntryPoints: []string{clients + "/typescript/src/" + module}, Outfile: dir + "/rule.mjs",
		Bundle: true, Format: api.FormatESModule, Write: true,
	})
	assert.Equal(t, 0, len(rule.Errors), rule.Errors)

	out, err := exec.CommandContext(t.Context(), "node", dir+"/"+name+".mjs", ruleTable(t, name), "./rule.mjs").
		CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.Equal(t, "all is well\n", string(out))
}

// Both clients follow the tables "resend" and "failover".
func TestRulesOfFailover(t *testing.T) {
	t.Parallel()
	t.Run("python", func(t *testing.T) {
		usePython(t)
		checkPython(t, nil, pythonTests+"rules.py", ruleTable(t, "resend"), ruleTable(t, "failover"))
		checkPython(t, nil, pythonTests+"attempt.py", ruleTable(t, "attempt"))
	})
	t.Run("typescript", func(t *testing.T) {
		runWithInternals(t, "rules.mjs", ruleTable(t, "resend"), ruleTable(t, "failover"))
	})
}
