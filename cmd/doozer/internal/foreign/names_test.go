package foreign

import (
	"net/url"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

var escapedNames = map[string]string{
	"db-1.a_b:c@d+e,f": "db-1.a_b:c@d+e,f",
	"a b":              "a%20b",
	"a%20b":            "a%2520b",
	"":                 "%",
	"%":                "%25",
	"größe=1":          "größe%3D1",
	"ö€":               "%C3%B6%E2%82%AC",
	"o\u0308":          "o%CC%88", // not in normal form C
	"a\u0430":          "a%D0%B0", // Latin and Cyrillic
	"\xff\x00*":        "%FF%00%2A",
}

func TestEscapeName(t *testing.T) {
	for name, want := range escapedNames {
		assert.Equal(t, want, EscapeName(name))
	}
}

// Each escaped name is valid, and a URL's decoder restores the original.
func FuzzEscapeName(f *testing.F) {
	for name := range escapedNames {
		f.Add(name)
	}
	for c := range 256 {
		f.Add(string([]byte{byte(c)}))
	}
	f.Fuzz(func(t *testing.T, name string) {
		if name == "" || len(name) > store.MaxPath/4 {
			return
		}
		escaped := EscapeName(name)
		assert.Equal(t, nil, store.CheckPath("/"+escaped))
		restored, err := url.PathUnescape(escaped)
		assert.Equal(t, nil, err)
		assert.Equal(t, name, restored)
	})
}

// The names apply to each format, and nothing outside the prefix is checked or counted otherwise.
func TestNamesInEachFormat(t *testing.T) {
	for format, dump := range map[string]string{
		"Consul": `[{"key":"eu/"},{"key":"eu/my app/a b","value":"eA=="},{"key":"eu/my apple","flags":1,"value":"eA=="}]`,
		"etcd": `{"header":{},"kvs":[{"key":"L2V1L215IGFwcC9hIGI=","create_revision":1,"value":"eA=="},` +
			`{"key":"Pw==","create_revision":1}]}`,
		"lines": `{"path":"/eu/my app/a b","value":"x"}` + "\n" + `{"path":"/?","value":""}`,
		"ZooKeeper": dumpHeading + "2):\n----\n/\n----\n/eu/my app/a b\n  data = eA==\n----\n/?\n  data = eA==\n" +
			"----\nSession Details",
	} {
		c, err := Read(strings.NewReader(dump), "in", Names{Strip: "/eu/my app", Escape: true})
		assert.Equal(t, nil, err, format)
		assert.Equal(t, 1, len(c.Files), format)
		assert.Equal(t, "/a%20b", c.Files[0].Path, format)
		assert.Equal(t, LeftOut{Outside: 1}, c.LeftOut, format)
	}
}
