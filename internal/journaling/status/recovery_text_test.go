package status

import (
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestLines(t *testing.T) {
	at := time.Date(2026, 12, 24, 8, 0, 0, 0, time.UTC)
	last := &proto.Recovered{At: at, Rev: 70, Time: at.Add(-time.Minute), Missing: []string{"C"}}
	for _, c := range []struct {
		status *proto.RecoveryStatus
		want   []string
	}{
		{nil, nil},
		{&proto.RecoveryStatus{}, []string{"recovery is off"}},
		{&proto.RecoveryStatus{On: true}, []string{"recovery is on, and no majority of the journals has reported yet"}},
		{
			&proto.RecoveryStatus{On: true, Spare: "a reason"},
			[]string{"recovery is on, and no majority of the journals has reported yet",
				"this node is not a member: a reason"},
		},
		{
			&proto.RecoveryStatus{On: true, Closed: "a reason", Last: &proto.Recovered{At: at, Rev: 70}},
			[]string{"clients are refused: a reason",
				"the cluster was recovered at 2026-12-24T08:00:00Z: it continues from revision 70. Later changes are missing, if there were any"},
		},
		{
			&proto.RecoveryStatus{Last: &proto.Recovered{At: at, Rev: 70, Missing: []string{"C"}, Complete: true}},
			[]string{"recovery is off",
				"the cluster was recovered at 2026-12-24T08:00:00Z: it continues from revision 70. No write that was acknowledged in the durable mode is missing"},
		},
		{
			&proto.RecoveryStatus{Last: &proto.Recovered{At: at, Rev: 70, Complete: true, EarlierLoss: at.Add(-time.Hour)}},
			[]string{"recovery is off",
				"the cluster was recovered at 2026-12-24T08:00:00Z: it continues from revision 70. It has kept all durable writes since 2026-12-24T07:00:00Z, when a recovery or restore may have lost some"},
		},
		{
			&proto.RecoveryStatus{On: true, Durable: 90, BehindMS: 400},
			[]string{"recovery is on: a majority of the journals has revision 90 on disk"},
		},
		{&proto.RecoveryStatus{On: true, Durable: 90, BehindMS: 1600, Last: last, Journals: []proto.JournalStatus{
			{ID: "A", Rev: 90, BehindMS: 60_000},
			{ID: "B", Addr: "b:1", Rev: 9, BehindMS: 180_000},
			{ID: "C", BehindMS: 61_000},
		}}, []string{
			"recovery is on: a majority of the journals has revision 90 on disk, which is 2 s old",
			"the journal B b:1 is 3 min behind: look at its log",
			"the journal C has not reported any revision: look at its log",
			"the cluster was recovered at 2026-12-24T08:00:00Z: it continues from revision 70 of 2026-12-24T07:59:00Z. Later changes are missing, if there were any" +
				". They can be in the journals that did not take part: C",
		}},
	} {
		assert.Equal(t, c.want, Lines(c.status, IDFirst))
	}
}

func TestLinesForPeople(t *testing.T) {
	s := &proto.RecoveryStatus{Journals: []proto.JournalStatus{
		{ID: "B", Addr: "b:1", Rev: 9, BehindMS: 180_000},
		{ID: "C", BehindMS: 61_000},
	}}
	assert.Equal(t, []string{
		"the journal of b:1 (B) is 3 min behind: look at its log",
		"the journal C has not reported any revision: look at its log",
	}, Lines(s, AddrFirst)[1:])
}

func TestAwaited(t *testing.T) {
	assert.Equal(t, "", Awaited("a:1", nil))
	assert.Equal(t, "", Awaited("a:1", new(proto.RecoveryStatus)))
	assert.Equal(t, "a:1 waits for b:1, c:1, because the latest writes may be there alone: "+HowToContinue,
		Awaited("a:1", &proto.RecoveryStatus{Awaits: "b:1, c:1"}))
}

func TestOwnJournal(t *testing.T) {
	assert.Equal(t, "", OwnJournal("a:1", nil))
	assert.Equal(t, "", OwnJournal("a:1", new(proto.RecoveryStatus)))
	j := &proto.OwnJournal{Rev: 7, Free: 5e9, Version: "1.0.0"}
	s := &proto.RecoveryStatus{Own: j}
	assert.Equal(t, "the journal of a:1 has revision 7 on disk; 5.0 GB are free; version 1.0.0", OwnJournal("a:1", s))
	assert.Equal(t, "the journal of a:1 has not reported a revision yet; 5.0 GB are free",
		OwnJournal("a:1", &proto.RecoveryStatus{Own: &proto.OwnJournal{Free: 5e9}}))
	j.BehindMS, j.Problem, j.Version = 90_000, "disk: no space left", ""
	assert.Equal(t,
		"the journal of a:1 has revision 7 on disk, and is 90 s behind; 5.0 GB are free; it is not written now: disk: no space left",
		OwnJournal("a:1", s))
}

func TestOwnVerification(t *testing.T) {
	s := &proto.RecoveryStatus{Own: &proto.OwnJournal{Rev: 9}}
	assert.Equal(t, "", OwnVerification("a:1", s))

	const reach = "at a:1, the journal reaches back to revision 7, of 2026-12-24T08:00:00Z; verified: "
	at := time.Date(2026, 12, 24, 8, 0, 0, 0, time.UTC)
	s.Own.Oldest, s.Own.OldestTime = 7, at
	assert.Equal(t, reach+"not since the start", OwnVerification("a:1", s))
	s.Own.Verified, s.Own.Damaged, s.Own.Repairs = at.Add(time.Hour), 2, 1
	assert.Equal(t, reach+"2026-12-24T09:00:00Z; damaged parts of the history: 2; repairs: 1",
		OwnVerification("a:1", s))
}
