package clientfile

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/ha/doozer/internal/text/secretenv"
)

// The checks in this file keep a program from falling back to another cluster or another login than
// the one that its environment was meant to name.

const caVariable = "DOOZER_TLSCA"

func errEmpty(variable string) error {
	return EnvironmentError(variable + " is empty: give it a value, or unset it")
}

// checkEmptyCluster returns an error if a variable for the cluster is empty, and neither a flag nor the
// other variable names the cluster. The values of a parent doozer process do not count: the command has
// tried to replace them.
func (g Given) checkEmptyCluster() error {
	// A parent that sets no inheritedURI empties DOOZER_URI in place of removing it.
	isEmptiedByParent := g.value(inheritedVariable) != "" && g.value(inheritedURI) == ""
	switch {
	case g.Addr != "", g.Path != "", g.fileInVariable() != "", g.hasOwnURI():
	case g.Variables.IsEmpty(Variable):
		return errEmpty(Variable)
	case g.Variables.IsEmpty(uriVariable) && !isEmptiedByParent:
		return errEmpty(uriVariable)
	}
	return nil
}

// checkEmptyLogin returns an error if a variable for the secret or the CA is empty, and would count if it
// had a value. f is the client file that applies, or nil.
func (g Given) checkEmptyLogin(addr string, f *File) error {
	_, query, _ := strings.Cut(addr, "?")
	options, _ := url.ParseQuery(query) // the dial reports an invalid URI
	if g.Variables.IsEmpty(caVariable) && f == nil && !g.HasCA && !options.Has("tlsca") {
		return errEmpty(caVariable)
	}
	if isNamed := g.Path != "" || g.fileInVariable() != ""; g.SecretInCode || options.Get("sk") != "" || f != nil && isNamed {
		return nil
	}
	for _, secret := range []string{secretenv.UserVariable, secretenv.RWVariable, secretenv.ROVariable} {
		switch file := secret + "_FILE"; {
		case g.value(secret) != "", g.value(file) != "":
			return nil
		case g.Variables.IsEmpty(secret):
			return errEmpty(secret)
		case g.Variables.IsEmpty(file):
			return errEmpty(file)
		}
	}
	return nil
}

// checkUnknown returns an error if the cluster or the secret comes from a default, and the environment
// has an unknown variable of Doozer, which may be a misspelling. f is the file that applies, or nil.
func (g Given) checkUnknown(f *File) error {
	usesDefault := g.Path == "" && g.value(Variable) == "" && (g.addresses() == "" || f != nil && f.Secret != "")
	if name := g.Variables.Unknown(); usesDefault && name != "" {
		return EnvironmentError(fmt.Sprintf("there is no variable %q, so a default would choose the cluster or the "+
			"login: rename or unset it, or name a client file in %s", name, Variable))
	}
	return nil
}
