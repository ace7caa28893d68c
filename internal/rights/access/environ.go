package access

import (
	"cmp"

	"github.com/ha/doozer/internal/text/secretenv"
)

// FromEnv returns the secrets in a node's environment. getenv is os.Getenv.
func FromEnv(getenv func(string) string) (*Secrets, error) {
	return Config{
		RW:    getenv(secretenv.RWVariable),
		RO:    getenv(secretenv.ROVariable),
		OldRW: getenv(secretenv.OldRWVariable),
		OldRO: getenv(secretenv.OldROVariable),

		Metrics: getenv(secretenv.MetricsVariable),
	}.New()
}

// Presented returns the secret that a tool presents if its address contains none: the first one
// that is set of a user's, the one for writes and the one for reads, or "". getenv is os.Getenv.
func Presented(getenv func(string) string) string {
	return cmp.Or(getenv(secretenv.UserVariable), getenv(secretenv.RWVariable), getenv(secretenv.ROVariable))
}

// PresentedBefore returns the secret that a tool presents to a node that refuses Presented, because
// the node has not received the new secret yet; "" if no secret is being replaced.
func PresentedBefore(getenv func(string) string) string {
	switch {
	case getenv(secretenv.UserVariable) != "":
		return ""
	case getenv(secretenv.RWVariable) != "":
		return getenv(secretenv.OldRWVariable)
	}
	return getenv(secretenv.OldROVariable)
}
