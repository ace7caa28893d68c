package clientfile

import (
	"encoding/base64"
	"os"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestReloadKeepsLastGoodContent(t *testing.T) {
	path := t.TempDir() + "/client"
	s := NewSource(&File{Path: path, Nodes: []string{"a:1"}, Secret: "1", CAs: []string{block("AAAA")}})
	for _, row := range [][2]string{
		{"nodes=b:1\nsecret=2\n" + block("AAAA"), "2"},
		{"nodes=b:1\nsecret=3\n" + block("BBBB"), "3"},
		{"nodes=b:1\nsecret=cut\n", "3"},
		{"nodes=b:1\nsecret=plain\ntls=false", "3"},
		{"nodes=c:1\nsecret=foreign\n" + block("CCCC"), "3"},
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(row[0]), 0o600))
		f, _ := s.Reload()
		assert.Equal(t, row[1], f.Secret, row[0])
		assert.Equal(t, nil, os.Remove(path))
		kept, err := s.Reload()
		assert.T(t, kept == f && err != nil)
	}
	assert.Equal(t, "b:1 own:1", s.LatestAddr("a:1")+" "+s.LatestAddr("own:1"))
}

func TestErrorsShowNoContent(t *testing.T) {
	const secret = "web:6MSKHYCO3WEZ2U3LTODGJ74JPK"
	text := (&File{Nodes: []string{"a:1"}, Secret: secret}).Text()
	for _, path := range []string{
		text, strings.ReplaceAll(text, "\n", " "), base64.StdEncoding.EncodeToString([]byte(text)), secret,
	} {
		_, err := Read(path)
		assert.T(t, strings.Contains(err.Error(), "a path is needed") && !strings.Contains(err.Error(), path), err)
	}
}

func TestReloadParsesOnlyChangedText(t *testing.T) {
	path := t.TempDir() + "/client"
	assert.Equal(t, nil, os.WriteFile(path, []byte("nodes=a:1\nsecret=1\n"+block("AAAA")), 0o600))
	first, err := Read(path)
	assert.Equal(t, nil, err)
	again, err := NewSource(first).Reload()
	assert.T(t, again == first && err == nil, err)
}
