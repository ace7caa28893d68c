// Package secrets reads the secrets of clusters and users from files, for programs that expect them
// in their environment.
package secrets

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/proto/secure"
)

// FromFiles completes the environment of a tool at its start. Service managers pass secrets in
// files: if a secret's variable is not set, FromFiles reads the file that is named in the same
// variable with _FILE added. It refuses a file that every user of the machine can read. It also makes
// the process check TLS keys with CheckKeyFile.
func FromFiles() error { return prepare(false) }

// ForNode loads a node's secrets into the environment, as FromFiles does for a tool. A secret that
// others can guess is an error: see checkMeant.
func ForNode() error { return prepare(true) }

// secretFile is the file that the presented secret came from, or nil. The environment has only the secret that
// the file had when the program started.
var secretFile *secretenv.Source

func prepare(node bool) error {
	secure.CheckKeyFiles(CheckKeyFile)
	if err := settings.CleanEnviron(); err != nil {
		return err
	}

	values := make(map[string]string)
	for _, name := range secretenv.Variables() {
		s, err := secretenv.Find(os.Getenv, name)
		if err != nil {
			return err
		}
		if err := checkMeant(name, s.Text); node && err != nil { // "docker run --env-file" expands no variables
			return err
		}
		values[name] = cmp.Or(s.Text, values[name])
		if isCluster := name == secretenv.RWVariable || name == secretenv.ROVariable; isCluster && s.Text != s.Literal {
			values[name+"_OLD"] = cmp.Or(values[name+"_OLD"], s.Literal)
		}
	}

	secretFile = secretenv.SourceOf(os.Getenv, access.Presented(func(name string) string { return values[name] }))
	for name, value := range values {
		if value == "" {
			continue
		}
		if err := os.Setenv(name, value); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if user := values[secretenv.UserVariable]; user != "" && !strings.Contains(user, ":") {
		return fmt.Errorf(`%s has to be a user's name and secret, as "doozer user add" prints them: <name>:<secret>`,
			secretenv.UserVariable)
	}
	return nil
}

// CheckKeyFile is the check for secure.CheckKeyFiles. It refuses a key that every user of the machine can
// read. Kubernetes and Docker mount secrets with such a mode, but only into the container, so it accepts
// every key in a pod, and those in /run/secrets.
func CheckKeyFile(path string) error {
	if os.Getenv("KUBERNETES_SERVICE_HOST") != "" || strings.HasPrefix(filepath.Clean(path), "/run/secrets/") {
		return nil
	}
	if err := secretenv.CheckPrivate(path); !os.IsNotExist(err) {
		return err
	}
	return nil // reading the key reports that it is missing
}

// Explain returns err. If it is client.ErrPermission, it adds which secret the client needs for the
// cluster at an address.
func Explain(err error, addr string) error {
	if hint := missingSecretHint(err, addr, os.Getenv); hint != "" {
		return fmt.Errorf("%w (%s)", err, hint)
	}
	return err
}

// missingSecretHint explains client.ErrPermission. It returns which secret the client needs, or ""
// for any other error. The address is the one that the client dialed.
func missingSecretHint(err error, addr string, getenv func(string) string) string {
	if !errors.Is(err, client.ErrPermission) {
		return ""
	}

	refused := errors.Is(err, client.ErrWrongSecret)
	named := ""
	if uri, err := client.ParseURI(addr); err == nil {
		named = uri.Secret
	}

	user, _, byUser := strings.Cut(getenv(secretenv.UserVariable), ":")
	switch {
	case refused && named != "":
		return "sk in the address is not a secret of this cluster"
	case refused && byUser:
		return secretenv.UserVariable + " names no user of this cluster, or has a wrong secret"
	case refused && getenv(secretenv.RWVariable) != "":
		return secretenv.RWVariable + " is not a secret of this cluster"
	case refused:
		return secretenv.ROVariable + " is not a secret of this cluster"
	case named != "":
		return "sk in the address does not allow this"
	case byUser:
		return "the rules of the user " + user + ` decide; "doozer user list ` + user +
			`" shows them to administrators`
	case getenv(secretenv.RWVariable) != "": // no secret allows more
		return ""
	case getenv(secretenv.ROVariable) != "":
		return secretenv.RWVariable + " is not set: " + secretenv.ROVariable + " only allows reads"
	}
	return secretenv.RWVariable + " is not set; " + secretenv.UserVariable + " or " + secretenv.ROVariable +
		" is enough for reads"
}
