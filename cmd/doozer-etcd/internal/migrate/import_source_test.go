package migrate

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

func TestFilesThatAreNoSnapshots(t *testing.T) {
	dir := t.TempDir()
	empty := filepath.Join(dir, "empty")
	assert.Equal(t, nil, os.WriteFile(empty, nil, 0o600))

	for path, want := range map[string]string{dir: "it is a directory", empty: "only 0 bytes", os.DevNull: "a device"} {
		for _, unhashed := range []bool{false, true} {
			_, err := OpenSnapshot(path, unhashed)
			assert.T(t, err != nil && strings.Contains(err.Error(), want), path, err)
		}
	}
}

// TestImportWithoutEtcd checks that the error says why etcd does not answer.
func TestImportWithoutEtcd(t *testing.T) {
	t.Parallel()
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	for _, user := range []string{"", "root"} {
		_, err = DialEtcd(t.Context(), EtcdFlags{Endpoints: "http://" + addr, User: user}, "secret")
		assert.T(t, errors.Is(err, context.DeadlineExceeded) && strings.Contains(err.Error(), "refused") &&
			!strings.Contains(err.Error(), "secret"), err)
	}
}
