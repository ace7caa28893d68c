package clients

import (
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// Both libraries have exactly the timers of the table "timers".
func TestTimersOfLibraries(t *testing.T) {
	t.Parallel()
	t.Run("python", func(t *testing.T) {
		usePython(t)
		checkPython(t, nil, pythonTests+"timers.py", ruleTable(t, "timers"))
	})
	t.Run("typescript", func(t *testing.T) {
		testenv.NeedsTool(t, "node")
		webtest.TrackFolder(t, clients+"/typescript")
		checkProgram(t, "node", clients+"/typescript/tests/timers.mjs", ruleTable(t, "timers"), clients+"/typescript/src")
	})
}
