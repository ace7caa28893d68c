package bulk

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/putfiles"
)

// An import does not overwrite a file that another client writes after the import has read it. With
// -n the file stays, with -f it is read again, and otherwise the import fails.
func TestImportRaced(t *testing.T) {
	addr := testnode.MustServe(t)
	ctx := t.Context()
	c, err := client.Dial(ctx, addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	for i, want := range []struct {
		skip, force bool
		outcome     putfiles.Outcome
		value       string
	}{
		{false, false, putfiles.Failed, "theirs"},
		{true, false, putfiles.Skipped, "theirs"},
		{false, true, putfiles.Written, "ours"},
	} {
		for j, put := range []func(p *bulkWrite){
			func(p *bulkWrite) { p.writeEach(ctx, putfiles.Writer{Client: c}) },
			func(p *bulkWrite) { p.writeAtOnce(ctx, putfiles.Writer{}) },
		} {
			p := bulkWrite{Invocation: &subcmd.Invocation{Client: c, Force: want.force}, skip: want.skip}
			path := fmt.Sprintf("/%d/%d", i, j)
			p.dir = "/"
			p.addFile(path, "", []byte("ours"), "", 0)
			assert.Equal(t, nil, p.compareWithTree(ctx))
			_, err := c.Set(ctx, path, client.Missing, []byte("theirs"))
			assert.Equal(t, nil, err)
			put(&p)
			assert.Equal(t, want.outcome, p.files[0].Outcome, i, j)
			value, _, err := c.Get(ctx, path)
			assert.Equal(t, nil, err)
			assert.Equal(t, want.value, string(value), i, j)
		}
	}
}

// Two imports with -f leave one of their sources, and no mixture.
func TestImportChecksUnchangedFiles(t *testing.T) {
	addr, ctx := testnode.MustServe(t), t.Context()
	testnode.Write(t, addr, "/same")
	c, err := client.Dial(ctx, addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	p := bulkWrite{Invocation: &subcmd.Invocation{Client: c, Force: true}, dir: "/"}
	p.addFile("/same", "", nil, "", 0)
	p.addFile("/new", "", nil, "", 0)
	assert.Equal(t, nil, p.compareWithTree(ctx))
	_, err = c.Set(ctx, "/same", client.Clobber, []byte("theirs"))
	assert.Equal(t, nil, err)
	p.writeAtOnce(ctx, putfiles.Writer{})
	value, _, err := c.Get(ctx, "/same")
	assert.Equal(t, nil, err)
	assert.Equal(t, "", string(value))
}

// A large folder takes long to read, and a signal ends that.
func TestReadFolderIsInterrupted(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, os.WriteFile(filepath.Join(dir, "a"), nil, 0o666))
	ctx, cancel := context.WithCancel(t.Context())
	p := importer{under: "/x"}
	assert.Equal(t, nil, p.readFolder(ctx, dir))
	assert.Equal(t, 1, len(p.files))
	cancel()
	assert.Equal(t, cli.ErrInterrupted, p.readFolder(ctx, dir))
	assert.Equal(t, 1, len(p.files))
}
