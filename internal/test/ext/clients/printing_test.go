package clients

import (
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

func TestObjectsHideSecrets(t *testing.T) {
	t.Parallel()
	const secret = "looks-like-a-user:but-is-the-secret-of-the-cluster"
	url := webtest.StartLoneNode(t, "DOOZER_RWSECRET="+secret).Web
	t.Run("TypeScript", func(t *testing.T) { runNodeTest(t, "printing.mjs", url, secret) })
	t.Run("Python", func(t *testing.T) {
		usePython(t)
		checkPython(t, nil, pythonTests+"printing.py", url, secret)
	})
}
