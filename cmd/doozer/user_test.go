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

// If the user may have been added, the client file may have the only copy of a valid secret.
func TestUserAddKeepsClientFileIfOutcomeIsUnknown(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, err = c.Set(t.Context(), "/ctl/node/"+n.ID()+"/addr", client.Missing, []byte(addr))
	assert.Equal(t, nil, err)

	n.Takes.Store(1) // the node loses its quorum with the write of the user
	file := filepath.Join(t.TempDir(), "ann.client")
	var out, errs bytes.Buffer
	status := run([]string{"-a", addr, "-t", "3", "user", "add", "ann", "-save", file}, strings.NewReader(""), &out, &errs)
	assert.NotEqual(t, 0, status)
	assert.T(t, strings.Contains(errs.String(), "was kept, and is valid if the change was made"), errs.String())
	text, err := os.ReadFile(file)
	assert.Equal(t, nil, err)
	assert.T(t, strings.Contains(string(text), "ann:"), string(text))
}
