// Package difflog finds the lines by which nodes report that their data differs. Unless a test has
// planted a difference, such a line is a bug or a false alarm.
package difflog

import "strings"

// Find returns such a line of a log, from its message on, or "".
func Find(log string) string {
	for _, message := range []string{
		"the trees of the nodes differ",
		"the journal differs from the tree of another node",
		"received two values for one log entry",
	} {
		if i := strings.Index(log, message); i >= 0 {
			line, _, _ := strings.Cut(log[i:], "\n")
			return line
		}
	}
	return ""
}
