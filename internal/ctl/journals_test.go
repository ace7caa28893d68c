package ctl

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestSavedReport(t *testing.T) {
	for text, want := range map[string]SavedReport{
		"":                            {},
		"7 K":                         {7, "K", 0, 0},
		"7 K 3":                       {7, "K", 3, 0},
		"7 K 3 900 later":             {7, "K", 3, 900},
		"99999999999999999999 K x -1": {0, "K", 0, 0},
	} {
		assert.Equal(t, want, ParseSavedReport(text), text)
		assert.Equal(t, want, ParseSavedReport(string(want.Bytes())), text)
		assert.Equal(t, want.Rev, want.RevOf("K"))
		assert.Equal(t, int64(0), want.RevOf("L"))
	}
}

func TestParseGroups(t *testing.T) {
	assert.Equal(t, Groups(nil), ParseGroups(" \n"))
	assert.Equal(t, Groups{{"A", "B"}, {"C"}}, ParseGroups("A  B\n\nC\n"))
}
