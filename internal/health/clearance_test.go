package health

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// allAnswer returns the facts of a healthy cluster whose nodes and journals have a revision.
func allAnswer(members int, rev int64) Facts {
	f := healthy(members)
	for _, m := range f.Status.Members {
		st := healthy(members).Status
		st.ID, st.Addr, st.Member, st.Applied = m.ID, f.Addrs[m.ID], true, rev
		st.Recovery.Journal, st.Recovery.Journals = "J"+m.ID, nil
		for _, other := range st.Members {
			st.Recovery.Journals = append(st.Recovery.Journals, proto.JournalStatus{ID: "J" + other.ID, Rev: rev})
		}
		f.Others = append(f.Others, st)
	}
	f.Status, f.Others = f.Others[0], f.Others[1:]
	return f
}

func causesOf(found []Obstacle) string {
	var causes []string
	for _, o := range found {
		causes = append(causes, o.Cause)
	}
	return strings.Join(slices.Compact(causes), " ")
}

func TestObstacles(t *testing.T) {
	for name, c := range map[string]struct {
		members       int
		change        func(f *Facts, a, b *proto.Status)
		cluster, stop string // the causes for the whole cluster, and against stopping A
	}{
		"one member":         {1, nil, "", "needed"},
		"two members":        {2, nil, "", "needed"},
		"three members":      {3, nil, "", ""},
		"seven members":      {7, nil, "", ""},
		"none answers":       {3, func(f *Facts, _, _ *proto.Status) { *f = Facts{} }, "unreachable", "unreachable"},
		"A is dead":          {3, func(f *Facts, _, b *proto.Status) { f.Status, f.Others = b, f.Others[1:] }, "silent", ""},
		"B is dead":          {5, func(f *Facts, _, _ *proto.Status) { f.Others = f.Others[1:] }, "silent", "silent"},
		"A's disk":           {3, func(_ *Facts, a, _ *proto.Status) { a.Recovery.Journals[0].Rev = 10 }, "unsynced", ""},
		"B's disk":           {3, func(_ *Facts, _, b *proto.Status) { b.Recovery.Journals[1].Rev = 10 }, "unsynced", "unsynced"},
		"B misses A":         {3, func(_ *Facts, _, b *proto.Status) { b.Hears = hearing{"B": {"C"}} }, "cut", ""},
		"B misses C":         {3, func(_ *Facts, _, b *proto.Status) { b.Hears = hearing{"B": {"A"}} }, "cut", "cut"},
		"B shuts down":       {3, func(_ *Facts, _, b *proto.Status) { b.Leaving = true }, "changing", "changing"},
		"B is joining":       {3, func(_ *Facts, _, b *proto.Status) { b.Joining = true }, "changing", "changing"},
		"B has fewer":        {3, func(_ *Facts, _, b *proto.Status) { b.Members = b.Members[:2] }, "cut", "cut needed"},
		"B's mirrors reject": {3, func(_ *Facts, _, b *proto.Status) { b.Rejections = []proto.Rejection{{Mirrors: 1}} }, "", ""},
		"B is newer":         {3, func(_ *Facts, _, b *proto.Status) { b.Version = "v9" }, "releases", ""},
		"A is odd":           {3, func(_ *Facts, _, b *proto.Status) { b.Trees.Odd = []proto.NodeName{{ID: "A"}} }, "differs", ""},
		"C is odd":           {3, func(_ *Facts, _, b *proto.Status) { b.Trees.Odd = []proto.NodeName{{ID: "C"}} }, "differs", "differs"},
		"B's journal fails after its sync": {3, func(_ *Facts, _, b *proto.Status) {
			b.Recovery.Own.Problem = "it has ended"
		}, "journal-fails unsynced", "unsynced"},
		"B is sick": {3, func(f *Facts, _, _ *proto.Status) {
			for _, n := range f.nodes() {
				n.Members[1].Slow = true
			}
		}, "slow", ""},
		"B needs a restart": {3, func(_ *Facts, _, b *proto.Status) {
			b.Settings = &proto.SettingsStatus{Pending: []string{"fill"}}
		}, "settings", ""},
		"a rotation": {3, func(_ *Facts, a, _ *proto.Status) {
			a.Rotations = map[string]proto.Rotation{"b:1": {OldSecrets: true}}
		}, "rotation", ""},
		"the journals grow from A's alone": {3, func(_ *Facts, _, b *proto.Status) {
			b.Recovery.Groups = [][]string{{"JA"}, {"JA", "JB", "JC"}}
		}, "", "needed"},
		"a journal counts without a member": {3, func(_ *Facts, _, b *proto.Status) {
			b.Recovery.Journals = append(b.Recovery.Journals, proto.JournalStatus{ID: "lost"})
		}, "", "needed"},
	} {
		var syncs Syncs
		syncs.Observe(allAnswer(c.members, 10), time.Now())
		f := allAnswer(c.members, 11)
		if c.change != nil {
			c.change(&f, f.Status, f.Others[0])
		}
		syncs.Observe(f, time.Now())
		assert.Equal(t, c.cluster, causesOf(VerifyCluster(f, &syncs)), name)
		assert.Equal(t, c.stop, causesOf(VerifyStop(f, &syncs, []string{"A"}, nil)), name)
	}
}

func TestStopNextToDeadMembers(t *testing.T) {
	for _, c := range []struct {
		members, dead     int    // the last ones are dead
		stopping, excused string // a letter for each node; Z is a follower
		journal           string // of Z
		want              string
	}{
		{5, 1, "A", "", "", "silent"},
		{5, 1, "A", "E", "", ""},
		{5, 1, "A", "D", "", "silent"},
		{5, 2, "A", "E", "", "silent"},
		{5, 2, "A", "DE", "", "needed"},
		{7, 2, "A", "FG", "", ""},
		{3, 1, "A", "C", "", "needed"},
		{3, 0, "A", "C", "", "needed"},
		{3, 1, "Z", "", "", ""},
		{3, 1, "Z", "", "JZ", ""},
		{3, 1, "Z", "", "JC", "silent"},
		{3, 1, "ZA", "", "", "silent"},
		{3, 2, "Z", "", "", "silent"},
	} {
		var syncs Syncs
		var f Facts
		for _, rev := range []int64{10, 11} {
			f = allAnswer(c.members, rev)
			follower := allAnswer(c.members, rev).Status
			follower.ID, follower.Member, follower.Recovery.Journal = "Z", false, c.journal
			f.Others = append(f.Others[:len(f.Others)-c.dead], follower)
			syncs.Observe(f, time.Now())
		}
		found := VerifyStop(f, &syncs, strings.Split(c.stopping, ""), strings.Split(c.excused, ""))
		assert.Equal(t, c.want, causesOf(found), c)
	}
}

func TestOutageAsksForNoRestart(t *testing.T) {
	st := &proto.Status{Settings: &proto.SettingsStatus{Pending: []string{"timeout"}}}
	for state, asks := range map[State]bool{Well: true, AtRisk: true, Down: false} {
		why := PendingSettings(st, state)
		assert.Equal(t, []bool{asks, true}, []bool{strings.Contains(why, "restart"), strings.Contains(why, "timeout")}, why)
	}
}

func TestOnlyFreshSyncsCount(t *testing.T) {
	var syncs Syncs
	now := time.Now()
	for i, step := range []struct {
		after          time.Duration
		applied, saved int64
		want           string
	}{
		{0, 10, 8, "unsynced"},
		{time.Second, 12, 10, "unsynced"}, // a late report of a sync before the first look
		{time.Second, 14, 11, ""},
		{syncCounts, 16, 11, ""},
		{time.Second, 18, 14, "unsynced"},
		{time.Second, 20, 15, ""},
	} {
		f := allAnswer(1, step.saved)
		f.Status.Applied, now = step.applied, now.Add(step.after)
		syncs.Observe(f, now)
		assert.Equal(t, step.want, causesOf(VerifyCluster(f, &syncs)), i)
	}
}
