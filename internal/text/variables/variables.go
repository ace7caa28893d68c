// Package variables knows the names of Doozer's environment variables, and tells them from those that
// container platforms set. The libraries for Python and TypeScript have the same lists.
package variables

import (
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
)

// Environ is an environment, in the form of os.Environ.
type Environ []string

// IsEmpty reports whether a variable is set, but has no value: see textfile.Value. A list without
// entries, as from "$A,$B", is no value either.
func (e Environ) IsEmpty(name string) bool {
	value, isSet := e.lookup(name)
	return isSet && len(textfile.List(value)) == 0
}

func (e Environ) lookup(name string) (value string, isSet bool) {
	for _, pair := range slices.Backward(e) {
		if text, ok := strings.CutPrefix(pair, name+"="); ok {
			return textfile.Value(text), true
		}
	}
	return "", false
}

// With returns a copy with changes of the form NAME=value. An empty value removes the variable.
func (e Environ) With(changes ...string) Environ {
	changed := slices.Clone(e)
	for _, change := range changes {
		name, value, _ := strings.Cut(change, "=")
		changed = slices.DeleteFunc(changed, func(pair string) bool { return strings.HasPrefix(pair, name+"=") })
		if value != "" {
			changed = append(changed, change)
		}
	}
	return changed
}

// Settings returns the variables by which people configure clients and the secrets of nodes.
func Settings() []string {
	names := []string{
		"DOOZER_CLIENT_FILE", "DOOZER_URI", "DOOZER_BOOT_URI", "DOOZER_TLSCA", "DOOZER_TLSCERT", "DOOZER_TLSKEY",
	}
	for _, secret := range secretenv.Variables() {
		names = append(names, secret, secret+"_FILE")
	}
	return names
}

// ForCommands returns the variables that doozer sets for the commands that it runs, besides Settings.
func ForCommands() []string {
	return []string{
		"DOOZER_EVENT", "DOOZER_FILE", "DOOZER_INHERITED_FILE", "DOOZER_INHERITED_URI", "DOOZER_LOCK_FILE",
		"DOOZER_LOCK_TOKEN", "DOOZER_OUTER_SESSIONS", "DOOZER_PATH", "DOOZER_REV", "DOOZER_SESSION",
	}
}

// Unknown returns a variable with a value whose name begins with DOOZER_, in any case, and that is
// neither Doozer's nor a link's. It returns "" if there is none.
func (e Environ) Unknown() string {
	known := slices.Concat(Settings(), ForCommands())
	for _, pair := range e {
		name, text, _ := strings.Cut(pair, "=")
		hasPrefix := strings.HasPrefix(strings.ToUpper(strings.TrimPrefix(name, "\ufeff")), "DOOZER_")
		if hasPrefix && textfile.Value(text) != "" && !slices.Contains(known, name) && !e.IsOfLink(name) {
			return name
		}
	}
	return ""
}

var (
	// linkPort matches the variable that each link has, and captures the link's name.
	linkPort = lazy.Regexp(`^([^=]+)_PORT=(?:tcp|udp|sctp)://`)

	// linkSuffix matches the rest of a variable's name after the name of its link.
	linkSuffix = lazy.Regexp(`^_(SERVICE_HOST|NAME|(SERVICE_PORT|PORT|ENV)(_.+)?)$`)
)

// IsOfLink reports whether a variable describes a Service of Kubernetes, or a linked container of Docker.
// Both set a group of variables that begin with the name of the Service or container.
func (e Environ) IsOfLink(name string) bool {
	return slices.ContainsFunc(e, func(pair string) bool {
		link := linkPort().FindStringSubmatch(pair)
		return link != nil && strings.HasPrefix(name, link[1]) && linkSuffix().MatchString(name[len(link[1]):])
	})
}
