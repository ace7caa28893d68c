package rightstest

import "slices"

// Member is the reference model for a user with groups.
type Member struct {
	Own     Rules
	Groups  []Rules
	InOrder bool // the rule of release 1.11.0: all rules form one list, with the user's own last
}

// Right returns "none", "read" or "write" for a path outside of ctl.Dir.
func (m Member) Right(path string) string {
	var words []string
	if m.InOrder {
		var all Rules
		for _, group := range m.Groups {
			all += group + "\n"
		}
		words = []string{(all + m.Own).lastWord(path)}
	} else if own := m.Own.lastWord(path); own != "" {
		words = []string{own}
	} else {
		for _, group := range m.Groups {
			words = append(words, group.lastWord(path))
		}
	}

	for _, word := range []string{"none", "write", "read"} {
		if slices.Contains(words, word) {
			return word
		}
	}
	return "none"
}
