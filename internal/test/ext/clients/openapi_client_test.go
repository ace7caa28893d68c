package clients

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	_ "github.com/oapi-codegen/runtime" // the generated client imports it

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestGeneratedClient generates a client from the description that a node serves, and uses it as a
// restricted user.
func TestGeneratedClient(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	c := testcluster.ForTest(t, testcluster.Config{Members: 1, Rights: []string{"write /app/**"}})
	description, err := c.Get(t.Context(), 0, "/v1/openapi.json")
	assert.Equal(t, nil, err)
	dir := t.TempDir()
	assert.Equal(t, nil, os.CopyFS(dir, os.DirFS("testdata/generated")))
	assert.Equal(t, nil, os.WriteFile(dir+"/openapi.json", description, 0o600))
	runGo := func(args ...string) string {
		var complaints strings.Builder
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Stderr = &complaints
		out, err := cmd.Output()
		assert.Equal(t, nil, err, string(out), complaints.String())
		return string(out)
	}

	runGo("run", "github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen",
		"-config", dir+"/oapi-codegen.yaml", "-o", dir+"/client.go", dir+"/openapi.json")
	assert.Equal(t, `the revision needs 64 bits: true
read: "one\xff"
compare-and-set: true REV_MISMATCH
transaction: 412
transaction: 200
/app/db two
/app/port 5432
lock: true true
`, runGo("run", dir+"/main.go", dir+"/client.go", c.Machines[0].URL, c.User.Secret, c.CA))
}

// Generators guess what a schema leaves open: 32 bits for an integer, and text for a body.
func TestSchemasLeaveNoTypeOpen(t *testing.T) {
	text, err := os.ReadFile(documentPath)
	assert.Equal(t, nil, err)
	var document any
	assert.Equal(t, nil, json.Unmarshal(text, &document))

	var check func(path string, node any)
	check = func(path string, node any) {
		switch node := node.(type) {
		case []any:
			for i, child := range node {
				check(fmt.Sprint(path, "/", i), child)
			}
		case map[string]any:
			switch isListed := node["enum"] != nil || node["const"] != nil; {
			case isListed && node["type"] == nil:
				t.Errorf("%s needs a type", path)
			case !isListed && node["type"] == "integer" && node["format"] != "int64":
				t.Errorf("%s needs the format int64", path)
			case strings.HasSuffix(path, "octet-stream/schema") && node["format"] != "binary":
				t.Errorf("%s needs the format binary", path)
			}
			for name, child := range node {
				check(path+"/"+name, child)
			}
		}
	}
	check("#", document)
}
