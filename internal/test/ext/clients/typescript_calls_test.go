package clients

import (
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

func TestTypeScriptDiscover(t *testing.T) {
	t.Parallel()
	runNodeTest(t, "discover.mjs", ruleTable(t, "instances"), webtest.StartLoneNode(t).Web)
}
