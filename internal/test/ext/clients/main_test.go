// Package clients tests the clients for Python and TypeScript against real nodes, and all three
// clients under faults. It also compares the HTTP API with its OpenAPI description.
package clients

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ha/doozer/internal/test/ext/webtest"
)

func TestMain(m *testing.M) {
	python, err := filepath.Abs(clients + "/python/src")
	err = errors.Join(err, os.Setenv("PYTHONPATH", python), os.Setenv("PYTHONDONTWRITEBYTECODE", "1"))
	if err != nil {
		fmt.Fprintln(os.Stderr, "set up Python:", err)
		os.Exit(1)
	}
	os.Exit(webtest.Run(m))
}

func TestTrackPrograms(t *testing.T) { webtest.TrackPrograms(t) }
