package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
)

// addUserInDoubt runs "doozer user add ann" at a node that loses its quorum with the write of the user. It
// returns the command's standard error.
func addUserInDoubt(t *testing.T, flags ...string) string {
	t.Helper()
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), "/ctl/node/"+n.ID()+"/addr", client.Missing, []byte(addr))
	assert.Equal(t, nil, err)

	n.Takes.Store(1)
	var out, errs bytes.Buffer
	args := append([]string{"-a", addr, "-t", "3", "user", "add", "ann"}, flags...)
	assert.NotEqual(t, 0, run(args, strings.NewReader(""), &out, &errs))
	assert.Equal(t, "", out.String())
	return errs.String()
}

// If the user may have been added, the client file may have the only copy of a valid secret.
func TestUserAddKeepsClientFileIfOutcomeIsUnknown(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ann.client")
	errs := addUserInDoubt(t, "-save", file)
	assert.T(t, strings.Contains(errs, "was kept, and is valid if the change was made"), errs)
	assert.T(t, !strings.Contains(errs, "is lost"), errs)
	text, err := os.ReadFile(file)
	assert.Equal(t, nil, err)
	assert.T(t, strings.Contains(string(text), "ann:"), string(text))
}

func TestUserAddSaysHowToReplaceSecretIfOutcomeIsUnknown(t *testing.T) {
	for _, flags := range [][]string{nil, {"-save", "-"}} {
		errs := addUserInDoubt(t, flags...)
		assert.T(t, strings.Contains(errs, `is lost: "doozer user secret ann" adds another one`), flags, errs)
	}
}
