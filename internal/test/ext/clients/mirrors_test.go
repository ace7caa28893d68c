package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// TestMirrorCases compares the mirrors of the clients for other languages with the table that they
// share with Go.
func TestMirrorCases(t *testing.T) {
	t.Parallel()
	t.Run("Python", func(t *testing.T) {
		usePython(t)
		checkCases(t, "python3", "-X", "dev", "-W", "error", clients+"/python/tests/mirror_cases.py")
	})
	t.Run("asyncio", func(t *testing.T) {
		usePython(t)
		checkCases(t, strictPython(onLoop, pythonTests+"mirror_cases.py")...)
	})
	t.Run("TypeScript", func(t *testing.T) {
		checkCases(t, "node", webtest.BundleTypeScript(t, "tests/mirror_cases.mjs")+"/mirror_cases.mjs")
	})
}

// Mirrors show the files again after their node was out of reach for longer than its history lasts,
// and after a recovery that has lost the latest changes. Meanwhile they report that they may be
// behind.
func TestMirrorsThroughOutages(t *testing.T) {
	t.Parallel()
	usePython(t)
	scripts := webtest.BundleTypeScript(t, "tests/mirror.mjs")
	h := webtest.StartHost(t)
	first := map[string]string{"/m/a": "1", "/m/long": strings.Repeat("x", 1000)}
	for path, value := range first {
		h.Set(t, path+"?durable=1", value)
	}
	mirrors := []*mirrorProgram{
		startMirror(t, "python3", clients+"/python/tests/mirror.py", h.URL()),
		startMirror(t, "python3", onLoop, pythonTests+"mirror.py", h.URL()),
		startMirror(t, "node", scripts+"/mirror.mjs", h.URL()),
	}
	awaitMirrors(t, mirrors, first, false)

	h.Proxy.Refuse()
	awaitMirrors(t, mirrors, first, true)
	for i := range 100 { // more than the history has
		h.Set(t, "/m/a", fmt.Sprint(i))
	}
	h.Set(t, "/m/b?durable=1", "2")
	second := map[string]string{"/m/a": "99", "/m/b": "2", "/m/long": first["/m/long"]}
	h.Proxy.Resume()
	awaitMirrors(t, mirrors, second, false)

	h.Journal.Kill() // what follows is not on disk
	h.Set(t, "/m/lost", "3")
	third := maps.Clone(second)
	third["/m/lost"] = "3"
	awaitMirrors(t, mirrors, third, false)
	h.Node.Kill()
	awaitMirrors(t, mirrors, third, true)
	h.Start(t)
	awaitMirrors(t, mirrors, second, false)
	h.Set(t, "/m/a", "4")
	second["/m/a"] = "4"
	awaitMirrors(t, mirrors, second, false)
	for _, m := range mirrors {
		m.end(t)
	}
}

// mirrorProgram is a program that prints what its mirror has.
type mirrorProgram struct {
	*testcluster.Process
	in io.Closer
}

// mirrorState is what such a program prints: the files as the mirror has them, and as its changes
// make them.
type mirrorState struct {
	View, Changes map[string]string
	Behind        bool
	Problems      []string
}

func startMirror(t *testing.T, command ...string) *mirrorProgram {
	t.Helper()
	cmd := exec.Command(command[0], command[1:]...)
	in, err := cmd.StdinPipe()
	assert.Equal(t, nil, err)
	p, err := testcluster.Start(command[0], cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(p.Kill)
	return &mirrorProgram{p, in}
}

// awaitMirrors waits until mirrors have these files, and report whether they may be behind.
func awaitMirrors(t *testing.T, mirrors []*mirrorProgram, files map[string]string, isBehind bool) {
	t.Helper()
	for _, m := range mirrors {
		var got mirrorState
		err := m.Await(t.Context(), "it has the files", func() bool {
			lines := strings.Split(m.Stdout.String(), "\n")
			if got = (mirrorState{}); len(lines) < 2 || json.Unmarshal([]byte(lines[len(lines)-2]), &got) != nil {
				return false
			}
			return len(got.Problems) > 0 ||
				got.Behind == isBehind && maps.Equal(files, got.View) && maps.Equal(files, got.Changes)
		})
		assert.Equal(t, nil, err, got)
		assert.Equal(t, 0, len(got.Problems), got.Problems)
	}
}

// end lets the program close its mirror, after which nothing keeps it running.
func (m *mirrorProgram) end(t *testing.T) {
	t.Helper()
	m.in.Close()
	<-m.Ended()
	assert.T(t, m.Cmd.ProcessState.Success(), m.Stderr.Tail())
}
