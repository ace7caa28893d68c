package roll

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// obstacles returns one obstacle for each word. A colon can follow its cause, with further text.
func obstacles(words string) (all []health.Obstacle) {
	for word := range strings.FieldsSeq(words) {
		cause, _, _ := strings.Cut(word, ":")
		all = append(all, health.Obstacle{Cause: cause, Why: word})
	}
	return all
}

func TestDecide(t *testing.T) {
	dead := machine{host: "e", role: member, silent: true, broken: true, leftOut: true}
	hung := machine{host: "e", role: member, broken: true, leftOut: true}
	noBackup := machine{host: "z", role: backup, leftOut: true}
	for name, c := range map[string]struct {
		phase       phase
		members     int
		other       machine
		resumed     bool
		known, said string
		first, last action // at once, and after clearWait
	}{
		"may stop":                 {beforeRestart, 3, machine{}, false, "", "", proceed, proceed},
		"another member is silent": {beforeRestart, 3, machine{}, false, "silent", "silent", retry, halt},
		"a dead member of three":   {beforeRestart, 3, dead, false, "", "needed", retry, halt},
		"one member":               {beforeRestart, 1, machine{}, false, "", "needed", ask, ask},
		"two members":              {beforeRestart, 2, machine{}, false, "", "needed", ask, ask},
		"the other of two fails":   {beforeRestart, 2, machine{}, false, "", "unsynced needed", retry, halt},
		"one member that waits":    {beforeRestart, 1, machine{}, false, "waits", "waits", retry, halt},
		"a change may fix a fault": {beforeRestart, 3, machine{}, false, "full", "", proceed, proceed},
		"repeated":                 {beforeRestart, 3, machine{}, true, "", "", proceed, proceed},
		"repeated next to a fault": {beforeRestart, 3, machine{}, true, "full", "", ask, ask},

		"well":                     {afterRestart, 3, machine{}, false, "", "", proceed, proceed},
		"halfway":                  {afterRestart, 3, machine{}, false, "", "releases settings timing", proceed, proceed},
		"a third attempt":          {afterRestart, 3, machine{}, false, "", "restarts", proceed, proceed},
		"a new finding":            {afterRestart, 3, machine{}, false, "", "releases full", retry, halt},
		"a cause of a new release": {afterRestart, 3, machine{}, false, "", "unheard-of", retry, halt},
		"an old finding":           {afterRestart, 3, machine{}, false, "backup", "backup", proceed, proceed},
		"an old and a new one":     {afterRestart, 3, machine{}, false, "backup", "backup new-journal", retry, halt},
		"a finding has changed":    {afterRestart, 3, machine{}, false, "full:quota", "full:store", retry, ask},
		"a member falls silent":    {afterRestart, 5, machine{}, false, "", "silent", retry, halt},
		"a dead member of five":    {afterRestart, 5, dead, false, "", "silent journal-behind", proceed, proceed},
		"next to a dead member":    {afterRestart, 5, dead, false, "", "silent backup", retry, halt},
		"a hung journal of five":   {afterRestart, 5, hung, false, "", "journal-behind", proceed, proceed},
		"a dead backup":            {afterRestart, 3, noBackup, false, "", "backup", proceed, proceed},
	} {
		s := situation{
			plan: plan{machines: []machine{c.other}, members: c.members}, phase: c.phase, resumed: c.resumed,
			known:  obstacles(c.known),
			answer: health.Clearance{OK: c.said == "", State: health.AtRisk, Obstacles: obstacles(c.said)},
		}
		for waited, want := range map[time.Duration]action{0: c.first, clearWait: c.last} {
			s.waited = waited
			d := decide(s)
			assert.Equal(t, want, d.action, name, waited)
			assert.Equal(t, want == proceed, d.why == "", name, d)
		}
	}
}

// A roll halts at each node that newly lacks memory, and passes while it cures one after the other.
func TestDecideOnMemory(t *testing.T) {
	lacking := func(hosts string, needed int64) []health.Obstacle {
		f := health.Facts{Status: &proto.Status{ID: "Z", Quorum: 1, Members: []proto.MemberStatus{{ID: "Z", Links: 1}}}}
		for _, host := range hosts {
			f.Others = append(f.Others, &proto.Status{Addr: string(host), Memory: &proto.MemoryShortage{Needed: needed}})
		}
		return health.VerifyCluster(f, new(health.Syncs))
	}
	for _, c := range []struct {
		before, after string
		needed        int64
		want          action
	}{
		{"", "a", 1 << 30, halt},
		{"a", "ab", 1 << 30, halt},
		{"abc", "abc", 1 << 30, proceed},
		{"abc", "bc", 1 << 30, proceed},
		{"abc", "bc", 2 << 30, ask},
	} {
		s := situation{
			phase: afterRestart, waited: clearWait, known: lacking(c.before, 1<<30),
			answer: health.Clearance{State: health.AtRisk, Obstacles: lacking(c.after, c.needed)},
		}
		assert.Equal(t, c.want, decide(s).action, c, decide(s))
	}
}

func TestDecideBeginning(t *testing.T) {
	broken := machine{host: "c", role: member, broken: true}
	for name, c := range map[string]struct {
		members      int
		other        machine
		said         string
		real, dryRun action
	}{
		"may stop":               {3, machine{}, "", proceed, proceed},
		"a dead member of three": {3, machine{}, "needed", retry, halt},
		"a slow member":          {3, machine{}, "unsynced", retry, ask},
		"two members":            {2, machine{}, "needed", ask, ask},
		"a repair comes first":   {3, broken, "silent", proceed, proceed},
		"a repair may not help":  {3, broken, "needed", ask, ask},
	} {
		s := situation{
			plan:   plan{machines: []machine{c.other}, members: c.members},
			answer: health.Clearance{OK: c.said == "", State: health.AtRisk, Obstacles: obstacles(c.said)},
		}
		assert.Equal(t, []action{c.real, c.dryRun}, []action{s.decideBeginning(false).action, s.decideBeginning(true).action}, name)
	}
}

func TestLateAnswerIsNoConsent(t *testing.T) {
	for _, p := range []phase{beforeRestart, afterRestart} {
		s := situation{phase: p, answer: health.Clearance{Obstacles: obstacles("late")}}
		assert.Equal(t, retry, decide(s).action)
	}
}

// nodesOf returns a node for each word: its host, then m for a member or f for a follower, and then
// - if it is silent, or ! if its journal fails.
func nodesOf(words string, backups ...string) (nodes []node) {
	for word := range strings.FieldsSeq(words) {
		n := node{Addr: word[:1] + ":8046", Says: &proto.Status{Recovery: new(proto.RecoveryStatus), Bytes: 900, MaxBytes: -1}}
		for _, name := range backups {
			n.Says.Recovery.Backups = append(n.Says.Recovery.Backups, proto.BackupStatus{Name: name})
		}
		if word[1] == 'm' {
			n.Slot = word
		}
		switch word[2:] {
		case "-":
			n.Says = nil
		case "!":
			n.Says.Recovery.Own = &proto.OwnJournal{Problem: "the disk is full"}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func TestMakePlan(t *testing.T) {
	for _, c := range []struct {
		cfg   Config
		nodes []node
		want  string // the plan, or a part of the error
	}{
		{Config{}, nodesOf("bm am"), "[a: member b: member]"},
		{Config{}, nodesOf("am bm cm df", "z"), "[z: backup d: follower a: member b: member c: member]"},
		{Config{Backups: []string{"y"}}, nodesOf("am bm", "z"), "[y: backup a: member b: member]"},
		{Config{}, nodesOf("am bm! cf"), "[b: member, not ready c: follower a: member]"},
		{Config{}, nodesOf("am bm-"), "[b: member, does not answer a: member]"},
		{Config{}, nodesOf("am bm- bf"), "[a: member b: member]"},
		{Config{}, nil, "[a: member, does not answer b: member, does not answer]"},
		{Config{}, append(nodesOf("am bm"), node{Addr: "unknown", Slot: "2"}), "[a: member b: member]"},
		{Config{Without: []string{"B:8046"}}, nodesOf("am bm"), "[a: member b: member, left out]"},
		{Config{Without: []string{"c"}}, nodesOf("am bm"), `"c" is not one of the hosts a, b`},
		{Config{}, nodesOf("am bm", "-oProxyCommand"), "is not a valid host for ssh"},
		{Config{}, append(nodesOf("am bm"), node{Addr: "b:1", Says: new(proto.Status)}), "several nodes are at b"},
	} {
		c.cfg.Peers = []string{"a:8046", "b:8046"}
		p, err := makePlan(c.cfg, c.nodes)
		got := fmt.Sprint(p.machines)
		if err != nil {
			got = err.Error()
		}
		assert.T(t, strings.Contains(got, c.want), got, c.want)
	}
}

func TestLowersLimit(t *testing.T) {
	for _, c := range []struct {
		now, next int64 // the tree has 900 bytes
		want      bool
	}{{-1, 512, true}, {2000, 900, true}, {2000, 901, false}, {2000, 0, false}, {512, 512, false}} {
		nodes := nodesOf("am- bm")
		nodes[1].Says.MaxBytes = c.now
		assert.Equal(t, c.want, lowersLimit(c.next, nodes) != "", c)
	}
}

func TestExcusedMembers(t *testing.T) {
	for words, want := range map[string]string{"am bm cm": "[]", "am bm- cm": "[b]", "am bm cm dm em": "[b]"} {
		p, err := makePlan(Config{Without: []string{"b"}}, nodesOf(words))
		assert.Equal(t, nil, err)
		assert.Equal(t, want, fmt.Sprint(p.excusedMembers()), words)
	}
}
