package recoveryreport

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// storeOf returns a store with these files, each at the next revision.
func storeOf(t *testing.T, files ...string) *store.Store {
	t.Helper()
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	setFiles(t, st, files...)
	return st
}

func setFiles(t *testing.T, st *store.Store, files ...string) {
	t.Helper()
	for i := 0; i < len(files); i += 2 {
		m, err := store.EncodeSet(files[i], []byte(files[i+1]), store.Clobber)
		assert.Equal(t, nil, err)
		at := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))
	}
}

// Only a report that includes the node's registration shows that the journal works since the start.
func TestUnsaved(t *testing.T) {
	st := storeOf(t, ctl.ID, "c", ctl.Saved+"/j", "1 c")
	now := func() int64 { return 0 }
	r := &Reporter{Store: st, Node: "n", Journal: "j", Now: now}
	for _, step := range []struct {
		path, value string
		unsaved     bool
	}{
		{"/other", "", true},
		{ctl.NodeFile("n", ctl.Addr), "a:1", true}, // at revision 4
		{ctl.Saved + "/j", "3 c", true},
		{ctl.Saved + "/j", "9 another", true},
		{ctl.Saved + "/k", "9 c", true},
		{ctl.Saved + "/j", "4 c", false},
		{ctl.NodeFile("n", ctl.Addr), "a:1", false}, // a later failure does not count
	} {
		setFiles(t, st, step.path, step.value)
		assert.Equal(t, step.unsaved, r.Status().Unsaved, step)
	}

	withoutJournal := &Reporter{Store: st, Node: "m", Now: now}
	assert.Equal(t, false, withoutJournal.Status().Unsaved)
}

func TestAges(t *testing.T) {
	var a revisionAges
	assert.Equal(t, time.Duration(0), a.sinceAfter(0, 5))
	for i := range 10 {
		a.add(int64(100+10*i), time.Duration(i)*time.Second)
		a.add(int64(100+10*i), time.Duration(i)*time.Second+1) // idle
	}
	now := 10 * time.Second
	for rev, want := range map[int64]time.Duration{190: 0, 500: 0, 189: 1, 180: 1, 179: 2, 100: 9, 99: 10, 3: 10} {
		assert.Equal(t, want*time.Second, a.sinceAfter(rev, now), rev)
	}
}

// A day of moments fits into the limit, and their ages are at most a few percent wrong.
func TestAgesOfADay(t *testing.T) {
	testenv.SkipIfRace(t)
	var a revisionAges
	const day = 86_400
	for i := range int64(day) {
		a.add(i, time.Duration(i)*time.Second)
		assert.T(t, len(a.moments) <= maxMoments)
	}
	for _, age := range []int64{1, 30, 100, 600, 3600, 40_000} {
		got := a.sinceAfter(day-age-1, day*time.Second).Seconds()
		assert.T(t, got <= float64(age) && got >= 0.9*float64(age)-1, age, got)
	}
}

func TestDescribe(t *testing.T) {
	behind := func(rev int64) time.Duration { return time.Duration(100-rev) * time.Second }
	off := describeStatus(storeOf(t, ctl.ID, "C1").View(), behind)
	assert.Equal(t, &proto.RecoveryStatus{}, off)

	lacking := storeOf(t, ctl.NodeFile("M", ctl.Addr), "a:1", ctl.NodeFile("N", ctl.Addr), "b:1")
	assert.Equal(t, []string(nil), describeStatus(lacking.View(), behind).Without) // as in a cluster without journals
	setFiles(t, lacking, ctl.NodeFile("N", ctl.Journal), "B")
	assert.Equal(t, []string{"a:1"}, describeStatus(lacking.View(), behind).Without)

	st := storeOf(t, ctl.ID, "C1", ctl.Journals, "A B C", ctl.Begun, "C1 C1 1", ctl.NodeFile("N", ctl.Journal), "B",
		ctl.NodeFile("N", ctl.Addr), "b:8046",
		ctl.Saved+"/A", "40 C1", ctl.Saved+"/B", "30 C1", ctl.Saved+"/C", "90 C0")
	assert.Equal(t,
		&proto.RecoveryStatus{
			On:       true,
			Mode:     proto.ModeFast,
			Durable:  30,
			BehindMS: 70_000,
			Journals: []proto.JournalStatus{
				{ID: "A", Rev: 40, BehindMS: 60_000},
				{ID: "B", Addr: "b:8046", Rev: 30, BehindMS: 70_000},
				{ID: "C", BehindMS: 100_000},
			},
		}, describeStatus(st.View(), behind))

	setFiles(t, st, ctl.ID, "C2", ctl.Saved+"/C", "90 C2")
	closed := describeStatus(st.View(), behind).Closed
	assert.Equal(t,
		"the recovered cluster waits until a majority of the journals has it on disk; missing: A, b:8046 B; if this takes long, look at their logs",
		closed)
	setFiles(t, st, ctl.Begun, "C1 C2 90", ctl.Saved+"/A", "99 C2")
	closed = describeStatus(st.View(), behind).Closed // the founding record has to be on disk, too
	assert.Equal(t,
		"the recovered cluster waits until a majority of the journals has it on disk; missing: b:8046 B; if this takes long, look at their logs",
		closed)
	setFiles(t, st, ctl.Begun, "C1 C2 90 serving")
	assert.Equal(t, "", describeStatus(st.View(), behind).Closed)
}

func TestDescribeRecovery(t *testing.T) {
	at := time.Date(2026, 12, 24, 8, 0, 0, 0, time.UTC)
	state := func(rev int64) recovery.State {
		return recovery.State{
			Root:    "C0",
			Cluster: "C1",
			First:   5,
			Rev:     rev,
			Groups:  []recovery.JournalGroup{{"A", "B", "C"}, {"A", "B", "D"}},
		}
	}

	newest := recovery.Reply{Addr: "b:1", ID: "N2", Journal: "B", State: state(70), Time: at.Add(-time.Hour)}
	replies := []recovery.Reply{
		{Addr: "a:1", ID: "N1", Journal: "A", State: state(60)}, newest, newest,
		{Addr: "c:1", Problem: errors.New("no answer")},
		{Addr: "d:1", ID: "N4", Journal: "D", State: recovery.State{Root: "other", Rev: 900}},
		{Addr: "e:1", ID: "N5", HasTree: true, State: state(65)},
		{Addr: "f:1", ID: "N6"},
	}

	old := storeOf(t, ctl.Name, "local").View()
	r := DescribeRecovery(&recovery.RecoveredCluster{From: newest}, old, replies, at)
	want := &proto.Recovered{
		At:      at,
		Cluster: "C1",
		Rev:     70,
		Time:    at.Add(-time.Hour),
		From:    "b:1",
		Sources: []proto.RecoverSource{
			{Addr: "a:1", Journal: "A", Rev: 60},
			{Addr: "b:1", Journal: "B", Rev: 70},
			{Addr: "d:1", Journal: "D"},
		},
		Missing:  []string{"C"},
		Complete: true,
	}

	assert.Equal(t, want, r)
	assert.T(t, !DescribeRecovery(&recovery.RecoveredCluster{From: newest, MayLack: true}, old, replies, at).Complete)
	for last, complete := range map[string]bool{`{"complete":true}`: true, `{}`: false} {
		interrupted := storeOf(t, ctl.Last, last, ctl.Journals, "A B C").View()
		again := DescribeRecovery(&recovery.RecoveredCluster{From: newest}, interrupted, replies, at)
		assert.Equal(t, complete, again.Complete)
	}
	earlier := at.Add(-time.Hour).UTC().Truncate(time.Second)
	for _, c := range []struct {
		before proto.Recovered
		want   time.Time
	}{
		{proto.Recovered{At: earlier, Complete: true}, time.Time{}},
		{proto.Recovered{At: earlier}, earlier},
		{proto.Recovered{At: earlier, Complete: true, RestoredRev: 5}, earlier},
		{proto.Recovered{At: at, Complete: true, EarlierLoss: earlier}, earlier},
	} {
		served := storeOf(t, ctl.Last, string(FormatRecovered(&c.before))).View()
		again := DescribeRecovery(&recovery.RecoveredCluster{From: newest}, served, replies, at)
		assert.Equal(t, c.want, again.EarlierLoss, c.before)
	}
	newest.State.Fast = true
	assert.T(t, !DescribeRecovery(&recovery.RecoveredCluster{From: newest}, old, replies, at).Complete)
	assert.Equal(t, want, ReadRecovered(storeOf(t, ctl.Last, string(FormatRecovered(r))).View()))
	assert.Equal(t, (*proto.Recovered)(nil), ReadRecovered(storeOf(t, ctl.Last, "yesterday").View()))
	assert.Equal(t, (*proto.Recovered)(nil), ReadRecovered(storeOf(t).View()))
}

// The log names each change once.
func TestLog(t *testing.T) {
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, nil))
	var before logged
	last := &proto.Recovered{
		At:      time.Now(),
		Rev:     70,
		From:    "b:1",
		Sources: []proto.RecoverSource{{Addr: "b:1"}},
		Missing: []string{"C"},
	}

	status := func(change func(*proto.RecoveryStatus)) *proto.RecoveryStatus {
		s := &proto.RecoveryStatus{
			On:       true,
			Last:     last,
			Journals: []proto.JournalStatus{{ID: "A", Addr: "a:1", Rev: 5}},
		}
		change(s)
		return s
	}

	for i, step := range []struct {
		status *proto.RecoveryStatus
		want   string
	}{
		{status(func(s *proto.RecoveryStatus) { s.Closed = "a reason" }), `msg="refusing clients" why="a reason"`},
		{status(func(*proto.RecoveryStatus) {}), "rev=70 from=b:1 sources=b:1 missing_journals=C"},
		{
			status(func(s *proto.RecoveryStatus) { s.Journals[0].BehindMS = 61_000 }),
			"behind or unreachable\" journal=A addr=a:1 rev=5",
		},
		{status(func(*proto.RecoveryStatus) {}), "has caught up\" journal=A"},
		{&proto.RecoveryStatus{Last: last}, "recovery is off"},
		{
			&proto.RecoveryStatus{Last: last, Without: []string{"a:1", "b:1"}},
			`all data is in memory only" without_journal=a:1,b:1`,
		},
	} {
		for range 2 {
			before.logChanges(log, step.status)
		}
		assert.Equal(t, 1, strings.Count(out.String(), "\n"), i, out.String())
		assert.T(t, strings.Contains(out.String(), step.want), i, out.String())
		out.Reset()
	}
}

// A cluster that starts again, and has lost nothing, logs no warning.
func TestRestartLogsNoWarning(t *testing.T) {
	var out strings.Builder
	var before logged
	log := slog.New(slog.NewTextHandler(&out, nil))
	last := &proto.Recovered{Rev: 70, Complete: true}

	before.logChanges(log, &proto.RecoveryStatus{On: true, Last: last, Closed: "a reason"})
	before.logChanges(log, &proto.RecoveryStatus{On: true, Last: last})
	assert.Equal(t, 1, strings.Count(out.String(), "\n"), out.String())
	assert.T(t, strings.Contains(out.String(), `level=INFO msg="the cluster was recovered, with all`), out.String())
}

// Backups count also without journals. A file that is no report does not.
func TestDescribeBackups(t *testing.T) {
	st := storeOf(t, ctl.Backups+"/a", "7", ctl.Backups+"/far/b", "9", ctl.Backups+"/note", "hello")
	behind := func(rev int64) time.Duration { return time.Duration(10-rev) * time.Second }
	assert.Equal(t, []proto.BackupStatus{{Name: "a", Rev: 7, BehindMS: 3000}, {Name: "far/b", Rev: 9, BehindMS: 1000}},
		describeStatus(st.View(), behind).Backups)
}

func TestRestartKeepsAgeOfReports(t *testing.T) {
	st := storeOf(t, ctl.ID, "c", ctl.Format, "1", ctl.Journals, "j")
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	r := &Reporter{Store: st, Now: func() int64 { return 0 }, Wall: func() time.Time { return now }}
	for _, want := range []int64{90_000, 0} { // after its start, the node trusts only its own clock
		steps := []store.Step{
			{Kind: store.Set, Path: ctl.Backups + "/b", Value: []byte("3"), Rev: store.Clobber},
			{Kind: store.Set, Path: ctl.Saved + "/j", Value: []byte("3 c"), Rev: store.Clobber},
		}
		r.Wall.AddTime(st.View(), steps)
		m, err := store.EncodeTxn(steps)
		assert.Equal(t, nil, err)
		at := st.View().Applied() + 1
		assert.Equal(t, []error{nil}, st.Apply([]store.Entry{{Seqn: at, Mutation: m}}, at, nil))

		now = now.Add(90 * time.Second)
		r.ages.add(at, 0)
		assert.Equal(t, want, r.Status().Backups[0].BehindMS)
		assert.Equal(t, want, r.Status().Journals[0].BehindMS)
	}
}
