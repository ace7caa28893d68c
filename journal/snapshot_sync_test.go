package journal

import (
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/fsenv"
)

type unsyncableFile struct{ fsenv.File }

func (unsyncableFile) Write(b []byte) (int, error) { return len(b), nil }
func (unsyncableFile) Sync() error                 { return syscall.EIO }

// The kernel reports a failed sync only once, so the last sync of a snapshot would miss it.
func TestSteadyWriterReportsEachSync(t *testing.T) {
	w, half := steadyWriter{file: unsyncableFile{}}, make([]byte, syncEvery/2)
	for _, want := range []error{nil, syscall.EIO, nil, syscall.EIO} {
		_, err := w.Write(half)
		assert.Equal(t, want, err)
	}
}
