package e2e

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// atOnce is how many tests run at the same time. Each has a cluster of its own, and waits most of
// the time.
const atOnce = "8"

func TestMain(m *testing.M) {
	testenv.SelectForRace("TestTrackPrograms", "TestThreeNodes", "TestRollingRestart", "TestKillAtFullLoad",
		"TestSecurePrograms", "TestPowerCutWithSecret", "TestClientsThroughRecovery", "TestJournalIsRestarted",
		"TestGuardedBackup", "TestDNSWhileNodeLeaves", "TestPage")
	testenv.SelectForShort("TestTrackPrograms",
		// clusters, and their failures
		"TestThreeNodes", "TestQuickStart", "TestOneCommandLine", "TestRollingRestart", "TestKillTwoOfFive",
		"TestSurvivorWithoutMajorityAnswers", "TestSignals", "TestWrongFlags", "TestExitStatus",
		// journals and backups
		"TestKilledNodeLosesNothing", "TestJournalIsRestarted", "TestPowerCutWithSecret",
		"TestClientsThroughRecovery", "TestGuardedBackup", "TestBackupGoesOnAfterEachRestore",
		"TestPastFromTheJournal", "TestFilesOfReleases",
		// access, and bad input
		"TestGuardedCluster", "TestSecurePrograms", "TestUsersByHand", "TestStrangerSeesNothing", "TestBadFrames",
		"TestImpostor",
		// the page, DNS and the examples
		"TestPage", "TestDNSWhileNodeLeaves", "TestElectionGuide",
	)
	exitOnError(flag.Set("test.parallel", atOnce))
	stopMeter, err := excuses.stalls.Start()
	exitOnError(err)
	status := testenv.RacedPrograms{Tests: m, Packages: programPackages()}.Run()
	exitOnError(stopMeter())
	os.Exit(status)
}

func exitOnError(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "e2e:", err)
		os.Exit(1)
	}
}

// programPackages returns the packages of the programs under test.
func programPackages() []string {
	return []string{"../../../cmd/doozerd", "../../../cmd/doozer", "../../../cmd/doozer-backup"}
}

func TestTrackPrograms(t *testing.T) { testenv.TrackSources(t, programPackages()...) }
