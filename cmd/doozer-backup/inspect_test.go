package main

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/internal/test/kit/worktest"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// journalOfDeletion returns a journal in which revision 101 deletes all n files of revision 100.
func journalOfDeletion(t *testing.T, n int) (dir string) {
	var files []store.File
	deletion := &journal.Record{Rev: 101, Time: testjournal.HeardOf(101)}
	for i := range n {
		path := fmt.Sprintf("/old/%06d", i)
		files = append(files, store.File{Path: path, Value: []byte("x"), Rev: 50})
		deletion.Changes = append(deletion.Changes, &journal.Change{Path: path, Del: true})
	}

	dir = filepath.Join(t.TempDir(), "journal")
	w, err := testjournal.NewMaker(dir)
	assert.Equal(t, nil, err)
	defer w.Close()
	w.BeginWith(100, files...)
	assert.Equal(t, nil, w.Err)
	assert.Equal(t, nil, w.Append(deletion))
	assert.Equal(t, nil, w.Commit())
	return dir
}

// The inspections take a few steps for each file of a large deletion, and no pass over the revision.
func TestInspectionsOfLargeDeletionAreLinear(t *testing.T) {
	const files, stepsPerFile = 2000, 100
	dir := journalOfDeletion(t, files)
	for _, args := range [][]string{
		{"log"}, {"log", "-by", "-reasons"}, {"diff", "100", "101"}, {"show", "-rev", "100"},
	} {
		var out, errs bytes.Buffer
		steps := worktest.Estimate(func() {
			status := run(t.Context(), append([]string{args[0], "-d", dir}, args[1:]...), nil, &out, &errs)
			assert.Equal(t, 0, status, args, errs.String())
		})
		assert.Equal(t, files, strings.Count(out.String(), "/old/"), args)
		assert.T(t, steps.All < files*stepsPerFile, args, steps)
	}
}
