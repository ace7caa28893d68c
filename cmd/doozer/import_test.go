package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/putfiles"
)

// If the cluster fails during an import, the import reports the outcome for each file. Files that
// count as written exist.
func TestImportFailsInTheMiddle(t *testing.T) {
	n, addr, end, err := serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	const all, taken = 500, 200
	var lines strings.Builder
	for i := range all {
		fmt.Fprintf(&lines, `{"path":"/%03d","value":"%d"}`+"\n", i, i)
	}
	n.takes.Store(taken + 1)
	var out, errs bytes.Buffer
	status := run([]string{"-a", addr, "import", "-", "/i"}, strings.NewReader(lines.String()), &out, &errs)
	assert.Equal(t, 127, status)

	n.alone.Store(false)
	c, err := client.Dial(t.Context(), addr)
	assert.Equal(t, nil, err)
	defer c.Close()
	count := map[string]int{}
	said := regexp.MustCompile(`(?m)^(written|unknown|not written) +(/i/\d+)( \d+)?$`)
	for _, m := range said.FindAllStringSubmatch(out.String(), -1) {
		count[m[1]]++
		_, rev, err := c.Stat(t.Context(), m[2])
		assert.Equal(t, nil, err)
		assert.Equal(t, m[1] == "written", rev > 0, m[0])
		assert.T(t, rev == 0 || fmt.Sprint(" ", rev) == m[3], m[0])
	}
	assert.Equal(t, taken, count["written"])
	assert.T(t, count["unknown"] > 0 && count["not written"] > 0, count)
	assert.Equal(t, all, taken+count["unknown"]+count["not written"])
	assert.Equal(t, fmt.Sprintf("doozer: this is not one transaction: clients see the files arrive one by one\n"+
		"doozer: not all files are there: %d written, %d unknown, %d not written: import ",
		taken, count["unknown"], count["not written"]), errs.String()[:strings.Index(errs.String(), "/i/")])
}

// A few files are one transaction: what is unknown of one is unknown of all, and a
// cluster that is there again has all of them, or none.
func TestImportAtOnceUnknown(t *testing.T) {
	n, addr, end, err := serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	lines := `{"path":"/a","value":"1"}` + "\n" + `{"path":"/b","value":"2"}` + "\n"
	var out, errs bytes.Buffer
	n.takes.Store(1) // the transaction itself is not taken
	status := run([]string{"-a", addr, "import", "-", "/i"}, strings.NewReader(lines), &out, &errs)
	assert.Equal(t, 127, status)
	assert.Equal(t, "unknown     /i/a\nunknown     /i/b\n", out.String())
	assert.Equal(t, "doozer: not all files are there: 0 written, 2 unknown, 0 not written: outcome unknown\n",
		errs.String())
}

// An import does not overwrite a file that another client writes after the import has read it. With
// -n the file stays, with -f it is read again, and otherwise the import fails.
func TestImportRaced(t *testing.T) {
	addr := mustServe(t)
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
			func(p *bulkWrite) { p.writeEach(ctx) },
			func(p *bulkWrite) { p.writeAtOnce(ctx, 0) },
		} {
			p := bulkWrite{invocation: &invocation{client: c, force: want.force}, skip: want.skip}
			path := fmt.Sprintf("/%d/%d", i, j)
			p.dir = "/"
			p.addFile(path, "", []byte("ours"), life{})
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
	addr, ctx := mustServe(t), t.Context()
	write(t, addr, "/same")
	c, err := client.Dial(ctx, addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	p := bulkWrite{invocation: &invocation{client: c, force: true}, dir: "/"}
	p.addFile("/same", "", nil, life{})
	p.addFile("/new", "", nil, life{})
	assert.Equal(t, nil, p.compareWithTree(ctx))
	_, err = c.Set(ctx, "/same", client.Clobber, []byte("theirs"))
	assert.Equal(t, nil, err)
	p.writeAtOnce(ctx, 0)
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

// An import that loses each of its attempts against another client says that it has written
// nothing.
func TestImportLosesEveryRace(t *testing.T) {
	n, addr, end, err := serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	n.rival.Store(true)

	var out, errs bytes.Buffer
	lines := strings.NewReader(`{"path":"/rival","value":"ours"}`)
	assert.Equal(t, 5, run([]string{"-a", addr, "import", "-f", "-", "/"}, lines, &out, &errs))
	assert.Equal(t, "", out.String())
	assert.T(t, strings.HasPrefix(errs.String(), "doozer: nothing was written: "), errs.String())
}
