package main

import (
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/internal/test/kit/testjournal"
)

func TestVerifyReadsTheDisk(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	snapshot := filepath.Join(dir, "good", "0000000000000100.snap")
	blocksRead := func() int64 {
		var usage syscall.Rusage
		assert.Equal(t, nil, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return int64(usage.Inblock)
	}

	before := blocksRead()
	fsenv.DropCache(fsenv.OS{}, snapshot)
	_, err := os.ReadFile(snapshot)
	assert.Equal(t, nil, err)
	if blocksRead() == before {
		t.Skip("the file system counts no reads from a disk")
	}
	for _, args := range [][]string{{"verify", snapshot}, {"verify", "-d", filepath.Dir(snapshot)}} {
		for range 2 { // the first run fills the cache
			before = blocksRead()
			assert.Equal(t, 0, run(t.Context(), args, nil, io.Discard, t.Output()))
		}
		assert.T(t, blocksRead() > before, args)
	}
}
