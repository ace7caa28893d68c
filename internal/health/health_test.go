package health

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// healthy returns the facts of a cluster with journals and a backup, as its first member sees them.
func healthy(members int) Facts {
	f := Facts{Addrs: map[string]string{}, Status: &proto.Status{
		ID: "A", Addr: "a:1", Quorum: members/2 + 1, MaxBytes: 100, Bytes: 89,
		Quotas: []proto.QuotaStatus{{Dir: "/broken", Bytes: 5, MaxBytes: -1}},
		Recovery: &proto.RecoveryStatus{
			On: true, Mode: proto.ModeDurable, BehindMS: 20_000, Own: &proto.OwnJournal{},
			Journals: []proto.JournalStatus{{ID: "J", Addr: "a:1", BehindMS: 60_000}},
			Backups:  []proto.BackupStatus{{Name: "x", BehindMS: 60_000}},
		},
	}}
	for i := range members {
		id := string(rune('A' + i))
		f.Addrs[id] = strings.ToLower(id) + ":1"
		f.Slots = append(f.Slots, Slot{fmt.Sprint(i), id})
		f.Status.Members = append(f.Status.Members, proto.MemberStatus{ID: id, HeardMS: 999, Links: members})
	}
	return f
}

// silenceMembers makes members silent.
func silenceMembers(f *Facts, members ...int) {
	for _, i := range members {
		f.Status.Members[i].HeardMS, f.Status.Members[i].Suspect = 1000, true
	}
}

// addCertificate adds a certificate that expires in some days, and is due 30 days before.
func addCertificate(f *Facts, addr string, isCA bool, days int) {
	f.Status.Time = time.Date(2026, 10, 2, 12, 0, 0, 0, time.UTC)
	end := f.Status.Time.AddDate(0, 0, days)
	f.Status.Certificates = append(f.Status.Certificates,
		proto.CertificateStatus{Addr: addr, Subject: "x", CA: isCA, Due: end.AddDate(0, 0, -30), Expires: end})
}

var situations = []struct {
	members int
	change  func(f *Facts)
	want    string // the state, cause and reason of each finding
}{
	{3, func(*Facts) {}, "well none: 3 members work, and the cluster survives the loss of 1 member; " +
		"the journals are up to date; the backup is up to date"},
	{1, func(f *Facts) { f.Status.Recovery = nil }, "well none: 1 member works " +
		"(fault tolerance needs 3); there are no journals; no backup has reported"},

	{3, func(f *Facts) {
		f.Status.Trees.Odd, f.Others = []proto.NodeName{{ID: "B", Addr: "b:1"}}, []*proto.Status{f.Status}
	}, "at risk differs: the trees differ: b:1 (B) has other data than the majority"},
	{3, func(f *Facts) {
		f.Status.Trees.Disputed = []proto.NodeName{{ID: "B", Addr: "b:1"}, {ID: "A", Addr: "a:1"}}
	},
		"at risk differs: the trees differ: no majority confirms the data of a:1 (A) or b:1 (B)"},
	{3, func(f *Facts) { f.Status.Trees.Unconfirmed = []proto.NodeName{{ID: "B", Addr: "b:1"}} },
		"at risk unconfirmed: b:1 (B) has given up a differing tree that may have been the right one"},
	{3, func(f *Facts) { f.Status.Trees.Contradictions = 1 },
		"at risk contradiction: a:1 (A) has received two values for one log entry"},

	{3, func(f *Facts) {
		other := *f.Status
		other.Rejections = []proto.Rejection{{Glob: "/a/b/**", Mirrors: 2}, {Glob: "/a/c", Mirrors: 1}}
		f.Others = []*proto.Status{&other}
		f.OtherRejections = func() []proto.Rejection { return []proto.Rejection{{Glob: "/a/c"}, {Glob: "/d"}} }
	}, "at risk rejected: programs reject /a/b/**, /a/c, /d, so they ignore changes, and may fail to restart"},
	{3, func(f *Facts) { f.Status.Rejections = []proto.Rejection{{Mirrors: 2}} },
		"at risk rejected: programs reject their files, so they ignore changes, and may fail to restart"},

	{3, func(f *Facts) { silenceMembers(f, 2) },
		"at risk silent: c:1 (C) is unreachable, but the cluster still has quorum; one more failure would stop writes"},
	{5, func(f *Facts) {
		f.Status.Members[1].HeardMS, f.Status.Members[1].Suspect, f.Addrs["B"] = -1, true, "unknown"
	},
		"at risk silent: B is unreachable, but the cluster still has quorum, and can lose 1 more member"},
	{15, func(f *Facts) { silenceMembers(f, 1, 2, 3, 4, 5, 6, 7) }, "at risk silent: b:1 (B), c:1 (C), d:1 (D), " +
		"e:1 (E), f:1 (F), and 2 more are unreachable, but the cluster still has quorum; one more failure would stop writes"},
	{3, func(f *Facts) { f.Status.Hears = hearing{"A": {"B", "C"}, "B": {"A"}, "C": {"A", "B"}} },
		"at risk cut: b:1 (B) and c:1 (C) are cut off from each other"},
	{3, func(f *Facts) { // a follower
		silenceMembers(f, 2)
		f.Status.ID, f.Status.Addr, f.Status.Hears = "F", "f:1", hearing{"A": {"B", "C"}, "B": {"A", "C"}}
	}, "at risk cut: f:1 (F) is cut off from c:1 (C)"},
	{3, func(f *Facts) { f.Status.Unresolved = []string{"c:1"} },
		"at risk lookup: the lookup of c:1 fails at a:1"},
	{3, func(f *Facts) { f.Status.Uncallable = []string{"C", "GONE"} },
		"at risk uncallable: c:1 (C) runs, but accepts no connection from a:1"},
	{3, func(f *Facts) { f.Status.Restarting, f.Others = []string{"c:1"}, []*proto.Status{f.Status} },
		"at risk restarts: c:1 keeps restarting"},
	{3, func(f *Facts) { f.Clusters = map[string][]string{"K": {"a:1", "b:1"}, "L": {"x:1"}} },
		"at risk mixed: the addresses lead to different clusters: K at a:1, b:1; L at x:1"},
	{3, func(f *Facts) { f.Status.Recovery.Losses = []proto.Loss{{Backup: "/ctl/backup/x", Snapshot: "/d/s"}} },
		"at risk loss: acknowledged writes are missing: the backup /ctl/backup/x has them in /d/s"},
	{3, func(f *Facts) { f.Status.Member, f.Status.SlowNetwork = true, true },
		"at risk network: the network between the members is slow"},
	{3, func(f *Facts) { f.Status.Members[1].Slow = true },
		"at risk slow: b:1 (B) is slow, and the loss of a fast member slows down all writes"},
	{5, func(f *Facts) { f.Status.Members[1].Slow = true }, "at risk slow: b:1 (B) is slow"},
	{5, func(f *Facts) { f.Status.Members[1].Slow, f.Busiest = true, func() string { return "cron@10.0.0.7" } },
		"at risk slow: b:1 (B) is slow; the client cron@10.0.0.7 causes most of the load"},
	{2, func(f *Facts) { f.Status.Members[1].Applied = MaxLag + 1 }, "at risk lag: a:1 (A) is far behind the others"},
	{3, func(f *Facts) { f.Status.Members[1].Behind = true }, "at risk lag: b:1 (B) is far behind the others"},
	{3, func(f *Facts) { f.Status.LagMS = 5001 }, "at risk lag: a:1 (A) is far behind the others"},
	{3, func(f *Facts) { f.Slots = append(f.Slots, Slot{"3", ""}, Slot{"4", "TYPO"}) },
		"at risk slot: slots 3, 4 have no node, but the cluster still has quorum, and can lose 1 more member"},

	{3, func(f *Facts) { // nothing can report without a majority
		silenceMembers(f, 1, 2)
		f.Status.Recovery.BehindMS, f.Status.Recovery.Backups[0].BehindMS = 99_000, 99_000
	}, "down no-majority: a:1 (A) has lost quorum, so writes fail: " +
		"b:1 (B), c:1 (C) are unreachable or cut off"},
	{2, func(f *Facts) { f.Status.Members[1].Suspect, f.Status.Members[1].Links = true, 1 },
		"down no-majority: a:1 (A) has lost quorum, so writes fail: b:1 (B) is unreachable or cut off"},

	{3, func(f *Facts) { f.Status.Recovery.Journals[0].BehindMS++ },
		"at risk journal-behind: a:1 (journal J) is more than 60 s behind"},
	{3, func(f *Facts) { f.Status.Recovery.BehindMS++; silenceMembers(f, 2) },
		"down not-durable: changes do not reach a quorum of the journals, so writes are not acknowledged " +
			"| at risk silent: c:1 (C) is unreachable, but the cluster still has quorum; one more failure would stop writes"},
	{3, func(f *Facts) { f.Status.Recovery.BehindMS, f.Status.Recovery.Mode = 60_001, proto.ModeFast },
		"at risk not-durable: changes do not reach a quorum of the journals, so a power cut loses them"},
	{3, func(f *Facts) { f.Status.Recovery.Own.Problem = "no space\xff" },
		"at risk journal-fails: the journal of a:1 (A) is failing: no space\uFFFD"},
	{3, func(f *Facts) { f.Status.Recovery = &proto.RecoveryStatus{Without: []string{"b:1"}} },
		"at risk no-journal: b:1 has no data directory, so all data is in memory only"},
	{3, func(f *Facts) { f.Status.Recovery.Backups[0].BehindMS++ },
		"at risk backup: the backup /ctl/backup/x is more than 60 s behind"},

	{3, func(f *Facts) {
		f.Status.Bytes, f.Status.Quotas = 90, []proto.QuotaStatus{{Dir: "/a", Bytes: 5, MaxBytes: 5}}
	},
		"at risk full: /a is full, the store is nearly full, and writes above the limit are refused"},
	{3, func(f *Facts) {
		f.Status.Bytes, f.Status.SessionUse = 93, &proto.SessionUse{Bytes: 90, User: "jobs", UserBytes: 80}
	}, "at risk full: the store is nearly full, and writes above the limit are refused; " +
		"sessions take most of the store, above all those of jobs"},
	{3, func(f *Facts) { f.Status.Bytes, f.Status.SessionUse = 100, &proto.SessionUse{Bytes: 20} },
		"at risk full: the store is full, and writes above the limit are refused; sessions take much of the store"},
	{3, func(f *Facts) {
		f.Status.Memory = &proto.MemoryShortage{Source: "memory.max", Bytes: 128 << 20, Needed: 256 << 20, Lowered: true}
	}, "at risk memory: a:1 has too little memory for the tree: it needs 256 MiB, and now has 128 MiB (memory.max)"},
	{3, func(f *Facts) {
		f.Status.Memory = &proto.MemoryShortage{Source: "memory.max", Bytes: 256 << 20, Needed: 1280 << 20}
	}, "at risk memory: a:1 has too little memory for the tree: it needs 1280 MiB, and started with 256 MiB (memory.max)"},
	{3, func(f *Facts) {
		f.Others = []*proto.Status{{ID: "B", Addr: "b:1", Refused: 1}, {Addr: "c:1", Refused: 1, RefusedMS: 300_000}}
	}, "at risk refuses: b:1 (B) has refused clients or watches in the last 5 minutes"},
	{3, func(f *Facts) {
		f.Status.Etcd = new(proto.EtcdStatus) // it starts
		f.Others = []*proto.Status{{ID: "B", Addr: "b:1", Etcd: &proto.EtcdStatus{Problem: "it is in use"}}}
	}, "at risk etcd: etcd's port at b:1 (B) does not work: it is in use"},
	{3, func(f *Facts) {
		f.Status.Recovery.Conflicts = []proto.Conflict{{Addr: "x:1", Cluster: "K", Own: "L", Loss: true, OwnFiles: 10}}
	}, "at risk conflict: two clusters have met: x:1 has data of the cluster K that this one (L) lacks: " +
		"a recovery has lost durable changes; L has 10 to 99 files, and K has an unknown number of files"},
	{3, func(f *Facts) { f.Status.Recovery.NewJournals = map[string]string{"K": "b:1"} },
		"at risk new-journal: b:1 has returned with a new journal, so a data disk may not be mounted"},
	{3, func(f *Facts) {
		f.Status.Timing = map[string]string{"a:1": "-fill 1s", "b:1": "-fill 2s", "c:1": "-fill 1s"}
	},
		"at risk timing: the members' timing differs, so reads can be stale after a recovery: " +
			"a:1, c:1 have -fill 1s; b:1 has -fill 2s"},
	{3, func(f *Facts) { f.Status.Recovery.RaiseAbove = 5 },
		"at risk revisions: new revisions and fencing tokens are below those of the other side of a split brain"},

	{3, func(f *Facts) { f.Status.Members[1].Suspect, f.Status.Members[2].Suspect = true, true },
		"at risk slow: b:1 (B), c:1 (C) are so slow that the others have no quorum"},

	{3, func(f *Facts) {
		f.Status.Certificates = []proto.CertificateStatus{{Addr: "c:1"}} // the node renews it
		addCertificate(f, "a:1", false, 31)
		addCertificate(f, "b:1", false, 29)
	}, "at risk certificate: the certificate of b:1 expires at 2026-10-31T12:00:00Z; new connections will then fail"},
	{3, func(f *Facts) {
		f.Status.Rotations = map[string]proto.Rotation{"a:1": {OldSecrets: true, NextCA: true}, "b:1": {OldSecrets: true, OldCA: true}}
	}, "at risk rotation: a rotation is unfinished: a:1, b:1 still accept the old secrets; " +
		"a:1 still signs with the old CA; b:1 still trusts the old CA"},
	{3, func(f *Facts) { addCertificate(f, "b:1", false, -1) },
		"at risk certificate: the certificate of b:1 expired at 2026-10-01T12:00:00Z, so new connections fail"},
	{2, func(f *Facts) { addCertificate(f, "a:1", true, -1); addCertificate(f, "b:1", true, -1) },
		`down certificate: the certificate of the CA "x" expired at 2026-10-01T12:00:00Z, so new connections fail`},
	{0, func(f *Facts) {
		addCertificate(f, "a:1", false, -1)
		*f = Facts{Certificates: f.Status.Certificates, Now: f.Status.Time}
	}, "down certificate: the certificate of a:1 expired at 2026-10-01T12:00:00Z, so new connections fail"},

	{3, func(f *Facts) { f.Status.Recovery.Closed = "J is missing" },
		"down waits: no clients are served yet: a:1 waits for the journals: J is missing"},
	{0, func(f *Facts) {
		*f = Facts{Waiting: []Wait{NewWait("b:1", ForOthers("c:1")), NewWait("a:1", ForOthers(ForCluster))}}
	},
		"down waits: no clients are served yet: a:1 waits for its cluster; b:1 waits for c:1"},
	{0, func(f *Facts) {
		const clause = "a:1 waits for a decision: this node has the data of another cluster"
		*f = Facts{Waiting: []Wait{{proto.ReasonConflict, clause}}}
	},
		"down conflict: two clusters have met: a:1 waits for a decision: this node has the data of another cluster"},
	{0, func(f *Facts) {
		*f = Facts{Waiting: []Wait{{proto.ReasonOldRelease, "a:1 waits for an upgrade"}, {proto.ReasonWaiting, "b:1 waits"}}}
	}, "down old-release: no clients are served yet: a:1 waits for an upgrade; b:1 waits"},
	{0, func(f *Facts) { *f = Facts{} }, "down unreachable: all nodes are unreachable"},
	{0, func(f *Facts) { *f = Facts{Stuck: errors.New("it hangs")} },
		"down stuck: this node does not report its state: it hangs"},
}

func TestAssess(t *testing.T) {
	for _, s := range situations {
		f := healthy(s.members)
		s.change(&f)
		var got []string
		for _, found := range Assess(f) {
			got = append(got, fmt.Sprintf("%s %s: %s", found.State, found.Cause.Name, found.Why))
			assert.NotEqual(t, "", found.Cure)
		}
		assert.Equal(t, s.want, strings.Join(got, " | "))
	}
}

// Starting members does not help without journals, and a node may wait for particular ones.
func TestCureWithoutMajority(t *testing.T) {
	for want, recovery := range map[string]*proto.RecoveryStatus{
		"Start the missing members with their data directories": {On: true},
		"restore a new cluster":                                 {},
		"The latest writes may be only at b:1":                  {On: true, Awaits: "b:1"},
	} {
		f := healthy(3)
		silenceMembers(&f, 1, 2)
		f.Status.Recovery = recovery
		cure := Assess(f)[0].Cure
		assert.T(t, strings.HasPrefix(cure, "Do not restart a running node") && strings.Contains(cure, want), cure)
	}
}

func TestRotationLeadsToForgottenNodes(t *testing.T) {
	f := healthy(3)
	f.Status.Rotations = map[string]proto.Rotation{"a:1": {OldSecrets: true}}
	said := Assess(f)[0].String()
	assert.T(t, strings.Contains(said, `Repeat your latest "doozerd rotate"`), said)
}

func TestReadFacts(t *testing.T) {
	tree, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i, file := range [][2]string{
		{"/ctl/cal/0", "A\n"}, {"/ctl/cal/1", " "}, {"/ctl/cal/2", "/../\x00"},
		{"/ctl/node/A/addr", "a:1"}, {"/ctl/node/B/addr", "0.0.0.0:0"},
	} {
		m, err := store.EncodeSet(file[0], []byte(file[1]), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, []error{nil}, tree.Apply([]store.Entry{{Seqn: int64(i + 1), Mutation: m}}, int64(i+1), nil))
	}
	f := ReadFacts(&proto.Status{Members: []proto.MemberStatus{{ID: "B"}}}, tree.View())
	assert.Equal(t, []Slot{{"0", "A"}, {"1", ""}, {"2", "/../\x00"}}, f.Slots)
	assert.Equal(t, map[string]string{"A": "a:1", "B": "unknown", "": "", "/../\x00": ""}, f.Addrs)
}

// While the condition of a critical alert holds, the cluster is not well.
func TestCriticalAlertsAreInTheVerdict(t *testing.T) {
	conditions := map[string]func(*Facts){
		"DoozerDown":          func(f *Facts) { *f = Facts{} },
		"DoozerNoQuorum":      func(f *Facts) { f.Status.Members[1].Suspect, f.Status.Members[2].Suspect = true, true },
		"DoozerNotDurable":    func(f *Facts) { f.Status.Recovery.BehindMS, f.Status.Recovery.Mode = 60_001, "" },
		"DoozerTwoClusters":   func(f *Facts) { f.Status.Recovery.Conflicts = []proto.Conflict{{Addr: "x:1"}} },
		"DoozerTreesDiffer":   func(f *Facts) { f.Status.Trees.Odd = []proto.NodeName{{ID: "B"}} },
		"DoozerMixedClusters": func(f *Facts) { f.Clusters = map[string][]string{"X": {"a:1"}, "Y": {"b:1"}} },

		// No node can see these.
		"DoozerNoTargets":     nil,
		"DoozerEtcdNoCluster": nil,

		// This is about the servers of a service, and not about the cluster.
		"DoozerServiceDown": nil,
	}
	rules, err := os.ReadFile("../../doc/prometheus/alerts.yml")
	assert.Equal(t, nil, err)
	alert := regexp.MustCompile(`(?s)- alert: (\w+).*?severity: (\w+)`)
	for _, rule := range alert.FindAllStringSubmatch(string(rules), -1) {
		cause, isListed := conditions[rule[1]]
		assert.Equal(t, rule[2] == "critical", isListed, rule[1])
		if cause != nil {
			f := healthy(3)
			cause(&f)
			assert.NotEqual(t, Well, Assess(f).State(), rule[1])
		}
		delete(conditions, rule[1])
	}
	assert.Equal(t, 0, len(conditions))
}

func TestNodeInConflictIsNotToBeReplaced(t *testing.T) {
	f := healthy(3)
	silenceMembers(&f, 2)
	f.Status.Recovery.Conflicts = []proto.Conflict{{Addr: "c:1"}}
	f.Status.Recovery.Journals[0] = proto.JournalStatus{Addr: "c:1", BehindMS: 99_000}
	v := Assess(f)
	assert.Equal(t, 3, len(v))
	for _, found := range v[1:] {
		assert.Equal(t, "Resolve the conflict with c:1 first, and do not replace that node", found.Cure)
	}
}

// One member's view neither makes the network slow, nor another member.
func TestSpeedIsJudgedByMostMembers(t *testing.T) {
	f := healthy(3)
	f.Others = []*proto.Status{healthy(3).Status, healthy(3).Status}
	for i, n := range f.nodes() {
		n.ID, n.Member = "ABC"[i:i+1], true
	}
	f.Status.SlowNetwork, f.Status.Members[2].Slow = true, true
	assert.Equal(t, Well, Assess(f).State())

	f.Others[0].SlowNetwork, f.Others[0].Members[2].Slow = true, true
	v := Assess(f)
	assert.Equal(t, []Cause{causeNetwork, causeSlow}, []Cause{v[0].Cause, v[1].Cause})
}

func TestDeniedJournalNeedsNoSpace(t *testing.T) {
	for problem, want := range map[string]string{"open id: permission denied": "chown", "no space left": "free space"} {
		f := healthy(3)
		f.Status.Recovery.Own.Problem = problem
		assert.T(t, strings.Contains(Assess(f)[0].Cure, want), Assess(f))
	}
}

// Old nodes take a member for unreachable that runs a new release, and refuses them.
func TestOldReleaseComesBeforeSilence(t *testing.T) {
	for _, c := range []struct {
		version string
		silent  []int
		want    Cause
	}{
		{"v1.10.0", nil, causeNone},
		{"v1.10.0", []int{2}, causeOldRelease},
		{"v1.10.0", []int{1, 2}, causeOldRelease},
		{"v1.11.0", []int{2}, causeSilent},
		{"v1.11.0", []int{1, 2}, causeNoMajority},
	} {
		f := healthy(3)
		f.Status.Version = c.version
		silenceMembers(&f, c.silent...)
		assert.Equal(t, c.want, Assess(f)[0].Cause, c)
	}
}
