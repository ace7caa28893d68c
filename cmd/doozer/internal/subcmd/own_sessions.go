package subcmd

import (
	"os"
	"strings"
)

// OwnSessions returns the names of the sessions in which this process runs as a command, the innermost one last.
func OwnSessions() []string {
	return strings.Fields(os.Getenv("DOOZER_OUTER_SESSIONS") + " " + os.Getenv("DOOZER_SESSION"))
}

// SessionEnviron returns the variables for a command that runs in a new session, within OwnSessions.
func SessionEnviron(session string) []string {
	env := []string{"DOOZER_SESSION=" + session}
	if outer := OwnSessions(); len(outer) > 0 {
		env = append(env, "DOOZER_OUTER_SESSIONS="+strings.Join(outer, " "))
	}
	return env
}
