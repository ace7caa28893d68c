package consistency

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCheckGrants(t *testing.T) {
	for _, c := range []struct {
		name  string
		list  []Grant
		wrong []string
	}{
		{"in turn", []Grant{{0, 5, 10, 20}, {1, 7, 20, 30}, {0, 9, 35, 40}}, nil},
		{"in any order of notes", []Grant{{1, 7, 20, 30}, {0, 5, 10, 20}}, nil},
		{"two holders", []Grant{{0, 5, 10, 20}, {1, 7, 19, 30}}, []string{"two holders"}},
		{
			"a long one with two others",
			[]Grant{{0, 5, 10, 50}, {1, 7, 20, 30}, {2, 8, 31, 40}},
			[]string{"two holders", "two holders"},
		},
		{"a token fell", []Grant{{0, 5, 10, 20}, {1, 4, 21, 30}}, []string{"a token fell"}},
		{"a token came twice", []Grant{{0, 5, 10, 20}, {1, 5, 21, 30}}, []string{"a token fell"}},
	} {
		wrong := CheckGrants(c.list)
		assert.Equal(t, len(c.wrong), len(wrong), c.name, wrong)
		for i := range wrong {
			assert.T(t, strings.Contains(wrong[i], c.wrong[i]), c.name, wrong)
		}
	}
}

func TestCheckSemaphore(t *testing.T) {
	assert.Equal(t, 0, len(CheckSemaphore([]Grant{{0, 5, 11, 50}, {1, 7, 10, 30}, {2, 8, 30, 40}}, 2)))
	for want, list := range map[string][]Grant{
		"too many holders": {{0, 5, 10, 50}, {1, 7, 20, 30}, {2, 8, 29, 40}},
		"out of order":     {{0, 5, 10, 50}, {1, 8, 20, 30}, {2, 7, 30, 40}},
		"a token twice":    {{0, 5, 10, 20}, {1, 5, 21, 30}},
	} {
		wrong := CheckSemaphore(list, 2)
		assert.T(t, len(wrong) == 1 && strings.Contains(wrong[0], want), want, wrong)
	}
}
