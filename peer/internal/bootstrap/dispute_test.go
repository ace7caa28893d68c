package bootstrap

import (
	"strings"
	"testing"
)

// Each letter is an address. The node with the journal is a.
func TestOnlyMajorityOfMembersOutvotesJournal(t *testing.T) {
	for _, c := range []struct {
		members, against string
		want             bool
	}{
		{"abc", "b", false},
		{"abc", "bc", true},
		{"abc", "byz", false}, // followers have no vote
		{"abcd", "bc", false},
		{"abcde", "bc", false},
		{"abcde", "bcd", true},
		{"abcdefg", "bcd", false},
		{"abcdefg", "bcde", true},
		{"b", "b", false}, // either of two trees can be the wrong one
	} {
		d := dispute{members: strings.Split(c.members, ""), against: strings.Split(c.against, "")}
		if got := d.isOutvoted(); got != c.want {
			t.Errorf("members %s, other trees at %s: outvoted is %v, want %v", c.members, c.against, got, c.want)
		}
	}
}
