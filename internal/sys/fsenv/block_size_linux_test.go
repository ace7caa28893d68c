package fsenv

import (
	"testing"

	"github.com/bmizerany/assert"
	"golang.org/x/sys/unix"
)

func TestBlockSizeIsNotTheTransferSize(t *testing.T) {
	assert.Equal(t, int64(4096), blockSize(&unix.Statfs_t{Bsize: 1 << 20, Frsize: 4096}))
	assert.Equal(t, int64(512), blockSize(&unix.Statfs_t{Bsize: 512}))
}
