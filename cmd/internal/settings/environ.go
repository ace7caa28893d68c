package settings

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/agnivade/levenshtein"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
)

// CleanEnviron normalizes the environment variables that all programs share: see textfile.Value. From
// secrets it removes only line ends, because package secretenv parses them.
func CleanEnviron() error {
	read, _ := knownVariables()
	read = append(read, clusterVariables()...)
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		tidy := strings.TrimRight(value, "\r\n")
		if slices.Contains(read, name) && !slices.Contains(secretenv.Variables(), name) {
			tidy = textfile.Value(value)
		}
		if tidy != value && strings.HasPrefix(name, "DOOZER") {
			if err := os.Setenv(name, tidy); err != nil {
				return err
			}
		}
	}
	return nil
}

// CheckSpelling returns a clientfile.MisspeltError if the name of a variable for a secret, for TLS or for
// the name service looks misspelt, unless the correct variable is set too.
func CheckSpelling() error {
	for _, pair := range os.Environ() {
		name, value, _ := strings.Cut(pair, "=")
		// Names that begin with DOOZERD_ are left to Places.Read.
		if value == "" || isOfKubernetes(name, value) || strings.HasPrefix(name, "DOOZERD_") {
			continue
		}
		if meant := meantVariable(name); meant != "" && os.Getenv(meant) == "" {
			return clientfile.MisspeltError{Name: name, Meant: meant}
		}
	}
	return nil
}

// clusterVariables returns the variables that choose a client's cluster. Package clientfile checks their
// spelling.
func clusterVariables() []string { return []string{clientfile.Variable, "DOOZER_URI"} }

// knownVariables returns the other variables that programs read, with the longest first, and those that
// doozer sets for commands.
func knownVariables() (read, set []string) {
	return []string{"DOOZER_RWSECRET_OLD_FILE", "DOOZER_ROSECRET_OLD_FILE", "DOOZER_RWSECRET_FILE",
			"DOOZER_ROSECRET_FILE", "DOOZER_METRICS_SECRET_FILE", "DOOZER_METRICS_SECRET",
			"DOOZER_RWSECRET_OLD", "DOOZER_ROSECRET_OLD", "DOOZER_RWSECRET", "DOOZER_ROSECRET", "DOOZER_BOOT_URI",
			"DOOZER_TLSCERT", "DOOZER_TLSKEY", "DOOZER_TLSCA", "DOOZER_USER_FILE", "DOOZER_USER"},
		[]string{
			"DOOZER_EVENT", "DOOZER_FILE", "DOOZER_LOCK_FILE", "DOOZER_LOCK_TOKEN", "DOOZER_PATH", "DOOZER_REV",
			"DOOZER_SESSION", "DOOZER_INHERITED_FILE",
		}
}

// meantVariable returns the variable of Doozer that a name almost matches, or "".
func meantVariable(name string) string {
	read, set := knownVariables()
	if slices.Contains(read, name) || slices.Contains(set, name) || numbered.MatchString(name) {
		return ""
	}

	letters, best, least := lettersOf(name), "", 3
	for _, variable := range read {
		for _, form := range spellingsOf(letters, variable) {
			target := lettersOf(variable)
			n := levenshtein.ComputeDistance(form, target)
			if short := len(variable) <= len("DOOZER_USER"); short && n > 0 && (n > 1 || len(form) < len(target)) {
				continue // a short name needs a closer match, because many words are within two edits of it
			}
			if n < least {
				best, least = variable, n
			}
		}
	}
	return best
}

// numbered finds names that people give to the settings of several clusters, such as DOOZER_URI_2.
var numbered = regexp.MustCompile(`[0-9]$`)

var notLetters = regexp.MustCompile(`[^A-Z0-9]+`)

func lettersOf(name string) string { return notLetters.ReplaceAllString(strings.ToUpper(name), "") }

// spellingsOf returns the spellings to compare with a variable. People add _FILE or _PATH to the
// name of a variable that contains a file's name.
func spellingsOf(letters, variable string) []string {
	if strings.HasPrefix(variable, "DOOZER_TLS") {
		return []string{letters, strings.TrimSuffix(strings.TrimSuffix(letters, "FILE"), "PATH")}
	}
	if rest, ok := strings.CutSuffix(letters, "PATH"); ok && strings.HasSuffix(variable, "_FILE") {
		return []string{rest + "FILE"}
	}
	return []string{letters}
}

// Kubernetes sets variables in each container for the services in its namespace. Their names are the
// name of the service, followed by one of these suffixes.
var (
	serviceHost  = regexp.MustCompile(`_SERVICE_HOST$|_PORT_[0-9]+_(TCP|UDP|SCTP)_(PROTO|PORT|ADDR)$`)
	servicePort  = regexp.MustCompile(`_SERVICE_PORT(_[A-Z0-9_]+)?=[0-9]+$`)
	serviceProto = regexp.MustCompile(`_PORT(_[0-9]+_(TCP|UDP|SCTP))?=(tcp|udp|sctp)://`)
)

// isOfKubernetes reports whether an environment variable looks like one that Kubernetes sets for a
// Service, whatever the Service's name is.
func isOfKubernetes(name, value string) bool {
	pair := name + "=" + value
	return serviceHost.MatchString(name) || servicePort.MatchString(pair) || serviceProto.MatchString(pair)
}
