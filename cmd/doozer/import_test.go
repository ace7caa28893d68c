package main

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/testnode"
)

// If the cluster fails during an import, the import reports the outcome for each file. Files that
// count as written exist.
func TestImportFailsInTheMiddle(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	const all, taken = client.MostSteps + 1, 200
	var lines strings.Builder
	for i := range all {
		fmt.Fprintf(&lines, `{"path":"/%03d","value":"%d"}`+"\n", i, i)
	}
	testnode.Write(t, addr, "/up") // revision 1; the import then raises the format at revision 2
	n.Takes.Store(taken + 1)
	var out, errs bytes.Buffer
	status := run([]string{"-a", addr, "import", "-", "/i"}, strings.NewReader(lines.String()), &out, &errs)
	assert.Equal(t, 127, status)

	n.Alone.Store(false)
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
		"doozer: to take this back: doozer undo -change 202 /i\n"+
		"doozer: not all files are there: %d written, %d unknown, %d not written: import ",
		taken, count["unknown"], count["not written"]), errs.String()[:strings.Index(errs.String(), "/i/")])
}

// A few files are one transaction: what is unknown of one is unknown of all, and a
// cluster that is there again has all of them, or none.
func TestImportAtOnceUnknown(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	lines := `{"path":"/a","value":"1"}` + "\n" + `{"path":"/b","value":"2"}` + "\n"
	var out, errs bytes.Buffer
	n.Takes.Store(1) // the transaction itself is not taken
	status := run([]string{"-a", addr, "import", "-", "/i"}, strings.NewReader(lines), &out, &errs)
	assert.Equal(t, 127, status)
	assert.Equal(t, "unknown     /i/a\nunknown     /i/b\n", out.String())
	assert.Equal(t, "doozer: not all files are there: 0 written, 2 unknown, 0 not written: outcome unknown\n",
		errs.String())
}

// An import that loses each of its attempts against another client says that it has written
// nothing.
func TestImportLosesEveryRace(t *testing.T) {
	n, addr, end, err := testnode.Serve()
	assert.Equal(t, nil, err)
	t.Cleanup(end)
	n.Rival.Store(true)

	var out, errs bytes.Buffer
	lines := strings.NewReader(`{"path":"/rival","value":"ours"}`)
	assert.Equal(t, 5, run([]string{"-a", addr, "import", "-f", "-", "/"}, lines, &out, &errs))
	assert.Equal(t, "", out.String())
	assert.T(t, strings.HasPrefix(errs.String(), "doozer: nothing was written: "), errs.String())
}
