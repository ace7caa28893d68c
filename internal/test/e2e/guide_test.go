package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// guideBlock returns the only fenced block of a page in doc that contains marker.
func guideBlock(t *testing.T, page, marker string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../doc", page))
	assert.Equal(t, nil, err)

	var found []string
	for _, block := range regexp.MustCompile("(?ms)^```\\w*\n(.*?)^```$").FindAllStringSubmatch(string(text), -1) {
		if strings.Contains(block[1], marker) {
			found = append(found, block[1])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(found), marker)
	}
	return found[0]
}
