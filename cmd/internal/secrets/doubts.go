package secrets

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
)

// The checks in this file find secrets that differ from what their author meant.

// reference matches the inside of a reference's brackets: a name, or a text with a blank.
const reference = `([\w./-]+|.* .*)`

var (
	// unitSetting matches the directives by which a systemd unit loads secrets from other files.
	unitSetting = lazy.Regexp(`^(EnvironmentFile|(Load|Set|Import)Credential(Encrypted)?)$`)

	// unexpanded matches a secret that is one whole reference of a shell, a template or the manual, and
	// so was meant to be replaced. A random secret can begin with $, so a name without brackets has to be
	// in one case.
	unexpanded = lazy.Regexp(`^(\$([A-Z_][A-Z0-9_]*|[a-z_][a-z0-9_]*)|\$\{` + reference + `(:?[-?=].*)?\}|` +
		`\$\(` + reference + "\\)|`" + reference + "`|<" + reference + `>|\$?\{\{` + reference + `\}\})$`)

	// joinedSecret matches a secret to which another one was appended without a line feed.
	joinedSecret = lazy.Regexp(`.(DOOZER_[A-Z_]*(?:SECRET|USER)[A-Z_]*)=`)

	// sameInShell matches the values that systemd and the shell read in the same way.
	sameInShell = lazy.Regexp("^('[^']*'|\"[^\"$`]*\"|[^\\s'\"$`;&|<>()\\\\]*)$")
)

// checkMeant returns an error if the secret in a node's variable is a mistake that leaves the cluster
// unprotected. An old secret passes, so that a running cluster can rotate such a secret away.
func checkMeant(variable, secret string) error {
	const replace = "If nodes run with this secret, rotate it: doozer help doc/maintenance.md#rotate-the-secrets-and-the-ca"
	switch later := joinedSecret().FindStringSubmatch(secret); {
	case strings.HasSuffix(variable, "_OLD"), variable == secretenv.UserVariable:
	case later != nil:
		return fmt.Errorf("%s contains the line of %s, which is therefore not set: a line break is missing. %s",
			variable, later[1], replace)
	case unexpanded().MatchString(secret):
		return fmt.Errorf("%s is a command, a variable or a placeholder. Nothing expands it, so others "+
			"could guess the secret. %s", variable, replace)
	}
	return nil
}

// CheckNotEmpty returns an error if a secret's variable, or that of its file, is in the environment
// without a value, and the other one does not supply the secret. flag is the node's flag that turns the
// secret off on purpose.
func CheckNotEmpty(variable, flag string) error {
	for _, name := range []string{variable, variable + "_FILE"} {
		if _, isPresent := os.LookupEnv(name); isPresent && !IsSet(variable) {
			return fmt.Errorf("%s is empty, so clients would need no secret: is a variable not set? "+
				"For an open node, unset it, or add %s", name, flag)
		}
	}
	return nil
}

// checkSecretLines checks that the lines of a systemd EnvironmentFile set the secrets that they seem to
// set. A mistake that leaves the cluster unprotected is an error, and any other one a warning.
func checkSecretLines(path, text string, warn func(text string)) error {
	if err := textfile.CheckLineBreaks(path, text); err != nil {
		return err
	}
	var misplaced error
	set := make(map[string]string)
	for i, line := range textfile.Lines(text) {
		at := fmt.Sprintf("%s:%d: ", path, i+1)
		name, value, _ := strings.Cut(line, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if unitSetting().MatchString(name) {
			misplaced = errors.New(at + name + " works only in a unit, and sets no secret here: remove the line")
		}
		if !slices.Contains(secretenv.Variables(), name) {
			continue
		}

		secret := textfile.Value(value)
		switch err := checkMeant(name, secret); {
		case err != nil:
			return fmt.Errorf("%s%w", at, err)
		case secret == "" && (name == secretenv.RWVariable || name == secretenv.ROVariable):
			warn(at + name + " is empty: a node refuses that, unless it is open on purpose")
		case !sameInShell().MatchString(value):
			warn(at + name + " may not be the secret that it seems: systemd keeps comments, $ and ; as a part " +
				"of it, and drops backslashes. Put the secret in single quotes, with nothing after them")
		case set[name] != "" && set[name] != secret:
			warn(at + name + " is set twice, and only the last line counts")
		}
		set[name] = secret
	}
	if set[secretenv.RWVariable] == "" || set[secretenv.ROVariable] == "" {
		return misplaced
	}
	return nil
}
