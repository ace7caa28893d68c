package keyspace

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/meta/origin"
)

func TestLeaseNote(t *testing.T) {
	for _, id := range []int64{1, -1, 1 << 62} {
		assert.Equal(t, id, leaseIn(origin.AppendNote([]byte{8, 1}, leaseNote(id))))
	}
	assert.Equal(t, int64(0), leaseIn(nil))
	assert.Equal(t, int64(0), leaseIn(origin.AppendNote(nil, []byte("of another program"))))
}

// TestNoKey checks that files which stand for no key are left out.
func TestNoKey(t *testing.T) {
	d := Dir("/etcd")
	for _, path := range []string{d.compacted(), "/other/a", "/etcd"} {
		_, ok := d.keyValue(&client.File{Path: path})
		assert.T(t, !ok, path)
	}
}
