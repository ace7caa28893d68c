package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/internal/ctl"
)

// On a terminal, undo shows the difference and asks. It writes nothing if a file of the directory
// has changed since then.
func TestUndoAsks(t *testing.T) {
	addr := testnode.MustServe(t)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), ctl.Format, client.Missing, []byte("1")) // a cluster does that itself
	assert.Equal(t, nil, err)
	_, err = c.Set(t.Context(), "/d/a", client.Missing, []byte("one"))
	assert.Equal(t, nil, err)
	then, err := c.Set(t.Context(), "/d/b", client.Missing, nil)
	assert.Equal(t, nil, err)
	_, err = c.Set(t.Context(), "/d/a", client.Clobber, []byte("two"))
	assert.Equal(t, nil, err)

	for _, test := range []struct {
		path, answer string
		changes      string // a file that another client writes before the answer
		status       int
		said, value  string
	}{
		{"/d", "\n", "", 1, "doozer: nothing was written", "two"},
		{"/d", "y\n", "/d/new", 5, "doozer: the files have changed meanwhile: nothing was written", "two"},
		{"/d/a", "y\n", "/other", 0, "", "one"},
	} {
		cmd := exec.Command("doozer", "undo", "-r", fmt.Sprint(then), test.path)
		cmd.Env = append(os.Environ(), "DOOZER_URI="+addr, "NO_COLOR=1")
		rest, status := answerOnTerminal(t, cmd, func(question string) {
			assert.T(t, strings.Contains(question, "-two\r\n+one\r\n"+
				"doozer: this takes back changes by 127.0.0.1 (1 file)\r\nWrite 1 file?"), question)
			if test.changes != "" {
				testnode.Write(t, addr, test.changes)
			}
		}, test.answer)
		assert.Equal(t, test.status, status, rest)
		assert.T(t, strings.Contains(rest, test.said), rest)
		value, _, err := c.Get(t.Context(), "/d/a")
		assert.Equal(t, nil, err)
		assert.Equal(t, test.value, string(value))
	}
}
