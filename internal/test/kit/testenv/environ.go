package testenv

import (
	"os"
	"testing"
)

// Unsetenv removes variables from the environment until the test ends. Doozer refuses empty ones.
func Unsetenv(t testing.TB, names ...string) {
	t.Helper()
	for _, name := range names {
		t.Setenv(name, "") // restores the value afterwards
		if err := os.Unsetenv(name); err != nil {
			t.Fatal(err)
		}
	}
}

// PublicDir returns a temporary directory that all users of the machine can enter, unlike that of
// t.TempDir. It is in /tmp, since TMPDIR may be private.
func PublicDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "doozer-public-")
	if err == nil {
		t.Cleanup(func() { os.RemoveAll(dir) })
		err = os.Chmod(dir, 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
