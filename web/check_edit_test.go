package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/store"
)

func TestCheckEdit(t *testing.T) {
	n := newUserNode(t, "write /app/**")
	large := strings.Repeat("- a long line, as a list of rules has many of them\n", 15_000)
	for file, value := range map[string]string{
		"rules.yaml": large, "data": "a: 1", "flag?ttl=1h": "on", "flag.json?ttl=1h": "1",
	} {
		assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/app/"+file, value).status)
	}
	assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/ctl/sess/S", "4000000000000000000").status)
	assert.Equal(t, http.StatusOK, n.ask("rw", "PUT", "/v1/files/app/held?session=S", "on").status)

	for _, c := range []struct{ file, value, want string }{
		{"rules.yaml", large + "- b", "{}"},
		{"rules.yaml", large + "- [", "is not valid YAML: line 15001"},
		{"rules.yaml", "[" + strings.Repeat("0,", store.MaxValue/2-2) + "0]", "too many YAML entries"},
		{"data", "a: b: c", "{}"},
		{"data", "\n", "is empty"},
		{"marker", "", "{}"},
		{"flag", "off", "the file has a TTL of 1h0m0s"},
		{"flag.json", "{", ". Also, the file has a TTL"},
		{"held", "off", "the file belongs to a session"},
	} {
		address := n.url + "/v1/check-edit?path=/app/" + c.file
		require.Contains(t, call(t, "POST", address, c.value, "Authorization", basic("deploy", userPassword)).body, c.want)
	}
}

func TestCheckEditFitsTheMemory(t *testing.T) {
	_, url := start(t, withLimits(newWriter(t, store.Config{}), 8, 16<<20))
	for entries, want := range map[int]string{5_000: "is not valid YAML", 10_000: "too many YAML entries"} {
		text := strings.Repeat("- a\n", entries) + "- ["
		require.Contains(t, call(t, "POST", url+"/v1/check-edit?path=/a.yaml", text).body, want)
	}
}
