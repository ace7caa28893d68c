package access

import "cmp"

// The environment variables of the secrets, and of a user's name and secret, as in
// "deploy:6MSKHYCO…". There are no flags for them, since all users of a machine can see its command
// lines.
const (
	RWVariable   = "DOOZER_RWSECRET"
	ROVariable   = "DOOZER_ROSECRET"
	UserVariable = "DOOZER_USER"

	// MetricsVariable has the secret for metrics and health. Only nodes read it.
	MetricsVariable = "DOOZER_METRICS_SECRET"

	// These variables hold the cluster's previous secrets during a rotation.
	OldRWVariable = "DOOZER_RWSECRET_OLD"
	OldROVariable = "DOOZER_ROSECRET_OLD"
)

// Variables returns all variables that have a secret.
func Variables() []string {
	return []string{RWVariable, ROVariable, OldRWVariable, OldROVariable, UserVariable, MetricsVariable}
}

// FromEnv returns the secrets in a node's environment. getenv is os.Getenv.
func FromEnv(getenv func(string) string) (*Secrets, error) {
	return Config{
		RW:    getenv(RWVariable),
		RO:    getenv(ROVariable),
		OldRW: getenv(OldRWVariable),
		OldRO: getenv(OldROVariable),

		Metrics: getenv(MetricsVariable),
	}.New()
}

// Presented returns the secret that a tool presents if its address contains none: the first one
// that is set of a user's, the one for writes and the one for reads, or "". getenv is os.Getenv.
func Presented(getenv func(string) string) string {
	return cmp.Or(getenv(UserVariable), getenv(RWVariable), getenv(ROVariable))
}

// PresentedBefore returns the secret that a tool presents to a node that refuses Presented, because
// the node has not received the new secret yet; "" if no secret is being replaced.
func PresentedBefore(getenv func(string) string) string {
	switch {
	case getenv(UserVariable) != "":
		return ""
	case getenv(RWVariable) != "":
		return getenv(OldRWVariable)
	}
	return getenv(OldROVariable)
}
