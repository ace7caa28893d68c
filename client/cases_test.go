package client

import (
	"encoding/json"
	"io"
	"net/url"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/store"
)

// testdata/cases.json says what the clients for Python and TypeScript do. Nodes and the other tools
// have to agree on paths and texts.
func TestCasesOfOtherLanguages(t *testing.T) {
	b, err := os.ReadFile("testdata/cases.json")
	assert.Equal(t, nil, err)
	var cases struct {
		Paths []struct{ Path, Target string }
		Texts []struct {
			Base64 []byte
			Text   string
		}
	}

	assert.Equal(t, nil, json.Unmarshal(b, &cases))
	assert.T(t, len(cases.Paths) > 0 && len(cases.Texts) > 0)
	for _, c := range cases.Paths {
		if c.Target == "" {
			assert.NotEqual(t, nil, store.CheckPath(c.Path), c.Path)
			continue
		}
		assert.Equal(t, nil, store.CheckPath(c.Path), c.Path)
		u, err := url.ParseRequestURI(c.Target)
		assert.Equal(t, nil, err)
		assert.Equal(t, "/v1/files"+c.Path, u.Path)
	}

	for _, c := range cases.Texts {
		text, err := io.ReadAll(textfile.NewReader(strings.NewReader(string(c.Base64))))
		assert.Equal(t, nil, err)
		assert.Equal(t, c.Text, string(text))
	}
}
