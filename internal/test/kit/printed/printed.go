// Package printed gives tests the commands and settings that the manual prints.
package printed

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ha/doozer/doc"
)

// Block returns the only fenced block that contains marker, of a page in doc or of a client's page
// such as client/README.md. The further arguments are pairs of a text in the block, such as an
// address, and its replacement.
func Block(t testing.TB, page, marker string, replacements ...string) string {
	t.Helper()
	text, err := doc.Pages.ReadFile(page)
	if outside, ok := doc.Outside()[page]; ok {
		text = []byte(outside)
	} else if err != nil {
		t.Fatal(err)
	}

	var found []string
	for _, block := range regexp.MustCompile("(?ms)^( *)```\\w*\n(.*?)^ *```$").FindAllStringSubmatch(string(text), -1) {
		if indent, code := block[1], block[2]; strings.Contains(code, marker) {
			found = append(found, strings.ReplaceAll("\n"+code, "\n"+indent, "\n")[1:])
		}
	}
	if len(found) != 1 {
		t.Fatalf("%s has %d blocks with %q", page, len(found), marker)
	}

	for pair := range slices.Chunk(replacements, 2) {
		if !strings.Contains(found[0], pair[0]) {
			t.Fatalf("%s: the block with %q lacks %q", page, marker, pair[0])
		}
	}
	return strings.NewReplacer(replacements...).Replace(found[0])
}
