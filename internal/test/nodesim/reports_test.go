package nodesim

import "testing"

// A recovery from an old disk and from a journal that was down loses writes. The status says so as
// soon as one witness returns: the member with the last copy, or the backup.
func TestWitnessCorrectsReportOfRecovery(t *testing.T) {
	for _, witness := range []string{"c", backupHost} {
		t.Run(witness, func(t *testing.T) {
			s := on(layout{members: 3, ledger: true}, allowLoss.on("abc"), cutPower.on("a"), saveDisk.on("b"),
				expectServing.on("b"), sleep(reportTime), cutPower.on("c"+backupHost), revertDisk.on("b"),
				start.on("ab"), expectServing.on("b"), start.on(witness), expectHonesty.on("b"),
				heal.on("c"+backupHost), expectConflict.on("b"), settleFor.on("b"))
			if o := runLogged(t, s, 0); o.failure != nil {
				t.Fatal(describe(s, 0, o))
			}
		})
	}
}

// A quorum is forced on a journal that was down. The status admits a loss without any witness, and
// the lost majority does not continue the old cluster when it returns.
func TestForcedQuorumWithoutWitness(t *testing.T) {
	s := on(layout{members: 3, ledger: true}, allowLoss.on("abc"), cutPower.on("a"), sleep(reportTime),
		cutPower.on("bc"+backupHost), endWaivers.on(""), start.on("a"), forceQuorum.on("a"), expectServing.on("a"),
		expectHonesty.on("a"), start.on("bc"), sleep(reportTime), expectNoService.on("bc"),
		heal.on(backupHost), settleFor.on("a"))
	if o := runLogged(t, s, 0); o.failure != nil {
		t.Fatal(describe(s, 0, o))
	}
}
