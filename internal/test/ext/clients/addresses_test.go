package clients

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/test/ext/webtest"
)

// The libraries warn of exactly those values that the nodes leave out, and register them all.
func TestRegistrationWarnsOfAddress(t *testing.T) {
	t.Parallel()
	var cases struct{ Values map[string][]string }
	table := ruleTable(t, "addresses")
	assert.Equal(t, nil, json.Unmarshal([]byte(webtest.ReadFile(t, table)), &cases))
	for reason, values := range cases.Values {
		for _, value := range values {
			_, err := services.ParseInstance([]byte(value))
			assert.T(t, (err == nil) == (reason == "") && (err == nil || strings.Contains(err.Error(), reason)), value, err)
		}
	}

	inEachHTTPClient(t, "addresses", func(t *testing.T, command []string) {
		t.Parallel()
		checkProgram(t, append(command, table, webtest.StartLoneNode(t).Web)...)
	})
}
