package examples

import (
	"os"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Programs{Tests: m, Packages: programPackages()}.Run()) }

// programPackages returns the packages of all programs that are typed.
func programPackages() []string {
	return []string{"../../cmd/doozerd", "../../cmd/doozer-backup", "../../cmd/doozer", "./..."}
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSources(t, programPackages()...) }
