package strictjson

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCheckSyntax(t *testing.T) {
	type example struct {
		Line int
		Text string
	}
	var examples []example
	table, err := os.ReadFile("testdata/syntax.json")
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, json.Unmarshal(table, &examples))

	for _, e := range append(examples, example{2, "[\n\"Latin-1: \xfc\"]"}) {
		line, err := CheckSyntax([]byte(e.Text))
		assert.Equal(t, e.Line, line, e.Text)
		assert.Equal(t, e.Line > 0, err != nil, e.Text)
	}
}
