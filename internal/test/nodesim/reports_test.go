package nodesim

import (
	"fmt"
	"testing"
	"time"
)

// A recovery from an old disk and from a journal that was down loses writes. The status says so as
// soon as one witness returns: the member with the last copy, or the backup.
func TestWitnessCorrectsReportOfRecovery(t *testing.T) {
	for _, witness := range []string{"c", backupHost} {
		t.Run(witness, func(t *testing.T) {
			s := on(layout{members: 3, ledger: true}, allowLoss.on("abc"), cutPower.on("a"), saveDisk.on("b"),
				expectServing.on("b"), sleep(reportTime), cutPower.on("c"+backupHost), revertDisk.on("b"),
				start.on("ab"), expectServing.on("b"), start.on(witness), expectHonesty.on("b"),
				heal.on("c"+backupHost), expectConflict.on("b"), settleFor.on("b"))
			mustPass(t, s, 0)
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
	mustPass(t, s, 0)
}

// The survivor's memory is ahead of its journal, and has no time of its own.
func TestForcedQuorumNamesTimeOfLastChange(t *testing.T) {
	withRivals(t, func(r *rivals) {
		r.doSteps(pauseJournal.on("a"))
		_, err := r.write("/later", "")
		r.must(err)
		r.doSteps(seconds(1), cutPower.on("bc"))
		failed := time.Now()
		r.doSteps(seconds(60))
		time.AfterFunc(5*time.Second, func() { _ = r.do(resume.on("a")) }) // it cannot fail
		r.doSteps(supersede.on("a"))

		s, err := r.readRecovery(r.hosts['a'])
		r.must(err)
		r.expect(!s.Last.Time.After(failed) && failed.Sub(s.Last.Time) < 2*time.Second,
			fmt.Sprintf("the data is said to be of %v; want %v", s.Last.Time, failed))
	})
}
