package clientfile

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/secure"
)

func TestRefresh(t *testing.T) {
	c := Cluster{
		Members: []Member{{"a:1", "https://a:2"}, {"b:1", "https://b:2"}, {"down:1", ""}},
		CAs:     []string{"next", "ca", "next"},
		Answers: map[string]string{
			"a:1": "ca", "b:1": "ca", "https://a:2": "ca", "https://b:2": "ca", "lb:1": "ca", "https://proxy": "public",
		},
	}
	for _, row := range [][3]string{
		{"b:1 gone:1 down:1|https://gone:2 https://a:9 https://down:2|old ca",
			"b:1 down:1 a:1|https://down:2 https://a:2 https://b:2|ca next", ""},
		{"lb:1|https://proxy|public old ca", "lb:1|https://proxy|public ca next",
			"a CA that the nodes do not trust stays, because https://proxy needs it"},
		{"lb:1 gone:1||", "lb:1 a:1 b:1|https://a:2 https://b:2|",
			"the member at down:1 does not answer here, and is not added"},
	} {
		parts := strings.Split(row[0], "|")
		f := &File{Nodes: strings.Fields(parts[0]), URLs: strings.Fields(parts[1]), CAs: strings.Fields(parts[2])}
		for range 2 {
			var warnings []string
			f, warnings = c.Refresh(*f)
			assert.Equal(t, row[1], strings.Join(f.Nodes, " ")+"|"+strings.Join(f.URLs, " ")+"|"+strings.Join(f.CAs, " "))
			assert.Equal(t, row[2], strings.Join(warnings, "\n"))
		}
	}

	old := File{Nodes: []string{"a:1"}, URLs: []string{"https://hidden"}, CAs: []string{"ca"}}
	f, warnings := Cluster{Members: []Member{{Addr: "a:1"}}}.Refresh(old)
	assert.Equal(t, old, *f, "nodes that report no CAs")
	assert.Equal(t, []string{
		"https://hidden does not answer here, and stays because it may be a proxy",
		"the nodes do not report their CAs, so the file keeps its CAs",
	}, warnings)
}

func TestURLsThatDoNotAnswer(t *testing.T) {
	c := Cluster{
		Members: []Member{{"a:1", "https://a:2"}}, CAs: []string{"ca"},
		Answers: map[string]string{"a:1": "ca", "lb:1": "ca", "https://a:2": "ca"},
	}
	for _, row := range []struct{ nodes, urls, refreshed, derived string }{
		{"a:1", "https://proxy", "https://proxy", "https://proxy"},
		{"lb:1", "https://lb:2", "https://lb:2", "https://lb:2"},
		{"a:1", "https://p https://q", "https://a:2", "https://p https://q"},
		{"a:1", "https://a:9", "https://a:2", "https://a:9 https://a:2"}, // a proxy, or a former port
		{"gone:1", "https://gone:2", "https://a:2", "https://a:2"},
		{"a:1 gone:1", "https://proxy https://gone:2", "https://a:2", "https://proxy https://a:2"},
	} {
		old := File{Nodes: strings.Fields(row.nodes), URLs: strings.Fields(row.urls)}
		f, _ := c.Refresh(old)
		assert.Equal(t, row.refreshed, strings.Join(f.URLs, " "), row)
		f, warnings := c.Derive(old)
		assert.Equal(t, row.derived, strings.Join(f.URLs, " "), row)
		for _, u := range old.URLs {
			assert.T(t, strings.Contains(strings.Join(warnings, "\n"), u), u, warnings)
		}
	}

	withdrawn, _, err := secure.NewAuthority("old")
	assert.Equal(t, nil, err)
	f, _ := c.Derive(File{Nodes: []string{"a:1"}, URLs: []string{"https://proxy"}, CAs: []string{"public", withdrawn}})
	assert.Equal(t, []string{"public", "ca"}, f.CAs)
}

func block(body string) string {
	return "-----BEGIN CERTIFICATE-----\n" + body + "\n-----END CERTIFICATE-----\n"
}

func TestEditedTextKeepsOtherLines(t *testing.T) {
	f, err := Parse("f", "# mine\r\nurls=https://a\r\n nodes=a\r\n"+block("AAAA")+"secret = ' s'\nlater = 1")
	assert.Equal(t, nil, err)
	f.Nodes, f.CAs, f.Secret = []string{"b:1"}, []string{block("BBBB")}, ""
	assert.Equal(t, "# mine\nnodes = b:1\nurls = https://a\nsecret = ' s'\nlater = 1\n"+block("BBBB"), f.EditedText())
}

func TestCAInCommentsIsIgnoredAndKept(t *testing.T) {
	text := "nodes = a:1\n# " + strings.Replace(block("AAAA"), "\n", "\n# ", 2) + "secret = s\n" + block("BBBB")
	f, err := Parse("f", text)
	assert.Equal(t, nil, err)
	assert.Equal(t, []string{block("BBBB")}, f.CAs)
	assert.Equal(t, text, f.EditedText())
}
