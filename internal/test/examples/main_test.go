// Package examples types the commands of the transcripts in doc/examples, and of some pages of the
// manual, in a shell. It starts real clusters, and compares the output with the text.
package examples

import (
	"os"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Programs{Tests: m, Packages: programPackages()}.Run()) }

// programPackages returns the packages of all programs that are typed.
func programPackages() []string {
	return []string{"../../../cmd/doozerd", "../../../cmd/doozer-backup", "../../../cmd/doozer", examples + "..."}
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSources(t, programPackages()...) }
