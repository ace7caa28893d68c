package webtest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// atOnce is how many tests run at a time, unless -parallel says otherwise. They mostly wait.
const atOnce = "4"

// runTests prepares what all tests share, runs them, and returns their exit status.
func runTests(m *testing.M) int {
	python, err := filepath.Abs(clients + "/python/src")
	err = errors.Join(err, flag.Set("test.parallel", atOnce),
		os.Setenv("PYTHONPATH", python), os.Setenv("PYTHONDONTWRITEBYTECODE", "1"))
	if err != nil {
		fmt.Fprintln(os.Stderr, "webtest:", err)
		return 1
	}

	defer browser.close()
	return testenv.Programs{Tests: m, Packages: programPackages(), Folder: repository}.Run()
}
