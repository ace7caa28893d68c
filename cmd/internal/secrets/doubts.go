package secrets

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
)

// The checks in this file find secrets that differ from what their author meant. They cause warnings and
// not errors, because a running cluster may already use such a secret.

var (
	// unitSetting matches the directives by which a systemd unit loads secrets from other files.
	unitSetting = regexp.MustCompile(`^(EnvironmentFile|(Load|Set|Import)Credential(Encrypted)?)$`)

	// unexpanded matches a secret that was meant to be replaced: a command, a variable, or a
	// placeholder of the manual or a template.
	unexpanded = regexp.MustCompile("\\$[({]|^\\$[A-Z_a-z]+$|`.*`|^<.*>$|\\{\\{.*\\}\\}")

	// joinedSecret matches a secret to which another one was appended without a line feed.
	joinedSecret = regexp.MustCompile(`.(DOOZER_[A-Z_]*(?:SECRET|USER)[A-Z_]*)=`)

	// sameInShell matches the values that systemd and the shell read in the same way.
	sameInShell = regexp.MustCompile("^('[^']*'|\"[^\"$`]*\"|[^\\s'\"$`;&|<>()\\\\]*)$")
)

const isUnexpanded = " looks like a command, a variable or a placeholder. Nothing expands it, so the secret is " +
	"this very text, which others can guess. Replace it: doozer help doc/security.md#rotate-a-secret"

// doubtOf returns a warning if a secret looks like a mistake, or "". The caller puts the variable's name
// before the warning.
func doubtOf(secret string) string {
	if later := joinedSecret.FindStringSubmatch(secret); later != nil {
		return " contains the line of " + later[1] + ", which is therefore not set: a line break is missing. " +
			"If nodes run with this secret, replace it: doozer help doc/security.md#rotate-a-secret"
	}
	if unexpanded.MatchString(secret) {
		return isUnexpanded
	}
	return ""
}

// findDoubts returns a warning for each line of a systemd EnvironmentFile that does not set the secret
// that it seems to set. Each warning begins with the line number.
func findDoubts(text string) (doubts []string) {
	if err := textfile.CheckLineBreaks("1", text); err != nil {
		return []string{err.Error()}
	}
	before := make(map[string]string)
	for i, line := range textfile.Lines(text) {
		name, value, _ := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if unitSetting.MatchString(name) {
			doubts = append(doubts, fmt.Sprintf("%d: %s works only in a unit, and sets no secret here", i+1, name))
		}
		if !slices.Contains(secretenv.Variables(), name) {
			continue
		}

		secret, doubt := textfile.Value(value), ""
		switch {
		case secret == "" && !strings.HasSuffix(name, "_OLD"):
			doubt = " is empty, so it counts as not set"
		case doubtOf(secret) != "":
			doubt = doubtOf(secret)
		case !sameInShell.MatchString(value):
			doubt = " may not be the secret that it seems: systemd keeps comments, $ and ; as a part of it, and " +
				"drops backslashes. Put the secret in single quotes, with nothing after them"
		case before[name] != "" && before[name] != secret:
			doubt = " is set twice, and only the last line counts"
		}
		if doubt != "" {
			doubts = append(doubts, fmt.Sprintf("%d: %s%s", i+1, name, doubt))
		}
		before[name] = secret
	}
	return doubts
}
