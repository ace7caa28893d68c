package webtest

import (
	"os/exec"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/evanw/esbuild/pkg/api"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// nearTable returns the path of the table with the rule by which all clients choose a node.
func nearTable(t *testing.T) string {
	t.Helper()
	table := absolute(t, clients+"/testdata/near.json")
	testenv.TrackFile(t, table)
	return table
}

func TestPythonUsesNearNode(t *testing.T) {
	t.Parallel()
	inBothPythonClients(t, func(t *testing.T, runner []string) {
		checkPython(t, nil, append(runner, pythonTests+"near.py", nearTable(t))...)
	})
}

func TestTypeScriptUsesNearNode(t *testing.T) {
	t.Parallel()
	dir := bundleTypeScript(t, "tests/near.mjs", "tests/fake_node.mjs", "tests/stalls.mjs")
	rule := api.Build(api.BuildOptions{ // the package does not export it
		EntryPoints: []string{clients + "/typescript/src/survey.ts"}, Outfile: dir + "/survey.mjs",
		Bundle: true, Format: api.FormatESModule, Write: true,
	})
	assert.Equal(t, 0, len(rule.Errors), rule.Errors)

	out, err := exec.CommandContext(t.Context(), "node", dir+"/near.mjs", nearTable(t), "./survey.mjs").CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	assert.Equal(t, "all is well\n", string(out))
}
