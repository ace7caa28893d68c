package detector

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

var update = flag.Bool("update", false, "write the detector's answers into the scenarios")

// TestScenarios plays the files in testdata with the detector of node a. Each line has an input, and
// after "->" how it changes the watched answers. "+80ms" is the time of a change within a wait.
//
//	start abc [fresh] [prefer-reads]   begins a scenario with these members; fresh: before any link
//	watch suspect pace                 the answers to follow: see probes
//	ask owner-wait c                   one answer now
//	wait 1s, pause 1s                  time passes; in a pause, a does not run
//	members abc abd                    the members in force, and those of each change
//	load writing|quiet|light, idle     the work of a
//	bc rtt 30ms                        the behaviour of b and c: see script
//
// Every 10 ms, each other node sends a heartbeat and answers one. At first they all hear each other,
// answer in 1 ms, and keep up with the log.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no scenarios:", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) { playFile(t, file) })
	}
}

func playFile(t *testing.T, file string) {
	text, err := os.ReadFile(file)
	assert.Equal(t, nil, err)
	lines, s := strings.Split(string(text), "\n"), &scene{t: t}
	for i, line := range lines {
		if line == "" || line[0] == '#' {
			continue
		}
		in, want, _ := strings.Cut(line, "->")
		in, want = strings.TrimSpace(in), strings.TrimSpace(want)
		got := strings.Join(s.play(strings.Fields(in)), ", ")
		if got != want && !*update {
			t.Fatalf("%s:%d: %s\n got: %s\nwant: %s", file, i+1, in, got, want)
		}
		lines[i] = in
		if got != "" {
			lines[i] = fmt.Sprintf("%-24s -> %s", in, got)
		}
	}
	if *update {
		assert.Equal(t, nil, os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o644))
	}
}

var paceNames = []string{"quick", "far", "awaited", "slow"}

// probes are the questions about a node. Those about the whole detector are asked of a.
var probes = map[string]func(p *Peer) any{
	"suspect":            func(p *Peer) any { return p.IsSuspect() },
	"partitioned":        func(p *Peer) any { return p.IsPartitioned() },
	"surely-partitioned": func(p *Peer) any { return p.IsSurelyPartitioned() },
	"dead":               func(p *Peer) any { return p.SeemsDead() },
	"lagging":            func(p *Peer) any { return p.IsLagging() },
	"slow":               func(p *Peer) any { return p.IsSlow() },
	"sick":               func(p *Peer) any { return p.IsSick() },
	"weak":               func(p *Peer) any { return p.IsWeak() },
	"outlying":           func(p *Peer) any { return p.IsOutlying() },
	"healthy":            func(p *Peer) any { return p.IsHealthy() },
	"filler":             func(p *Peer) any { return p.IsFiller() },
	"well-connected":     func(p *Peer) any { return p.IsWellConnected() },
	"reachable":          func(p *Peer) any { return p.IsReachable(false) },
	"stays-target":       func(p *Peer) any { return p.IsReachable(true) },
	"may-be-far":         func(p *Peer) any { return p.MayBeFar() },
	"nearer-than-b":      func(p *Peer) any { return p.IsNearerThan(p.d.peers[1]) },
	"got-all-but-50ms":   func(p *Peer) any { return p.HasReceived(p.d.now - 50*ms) },
	"ever-heard":         func(p *Peer) any { return p.HeardAt() > 0 },
	"blamed":             func(p *Peer) any { return slices.Contains(p.d.OwnReport().Complaints, p.id) },
	"pace":               func(p *Peer) any { return paceNames[p.Pace()] },
	"awaited-by":         func(p *Peer) any { return p.AwaitedBy() },
	"links":              func(p *Peer) any { return p.Status().Links },
	"rtt":                func(p *Peer) any { return time.Duration(p.RTT().Usual) },
	"partitioned-at":     func(p *Peer) any { return time.Duration(p.PartitionedAt()) },
	"lag":                func(p *Peer) any { return time.Duration(p.Lag()) },
	"queue-growth":       func(p *Peer) any { return time.Duration(p.QueueGrowth()) },
	"owner-wait":         func(p *Peer) any { return time.Duration(p.OwnerWait()) },
	"silence-limit":      func(p *Peer) any { return time.Duration(p.SilenceLimit()) },

	"distant":       func(p *Peer) any { return p == p.d.self && p.d.IsDistant() },
	"slow-network":  func(p *Peer) any { return p == p.d.self && p.d.Network().IsSlow },
	"broken-link":   func(p *Peer) any { return p == p.d.self && p.d.HasBrokenLink() },
	"suspects":      func(p *Peer) any { return fmt.Sprintf("%b", p.d.groups[0].Suspects()) },
	"hears":         func(p *Peer) any { return fmt.Sprint(p.d.OwnReport().Hears, " deaf ", p.d.OwnReport().Deaf) },
	"nearest":       func(p *Peer) any { return time.Duration(p.d.Network().Nearest.Usual) },
	"farthest":      func(p *Peer) any { return time.Duration(p.d.Network().Farthest) },
	"answer-wait":   func(p *Peer) any { return time.Duration(p.d.Waits().Answer) },
	"beat-interval": func(p *Peer) any { return time.Duration(p.d.BeatInterval()) },
}

const (
	beat         = 10 * ms
	seqnsPerBeat = 100
)

// scene is the detector of a, and the nodes around it.
type scene struct {
	t       *testing.T
	d       *Detector
	actors  []*actor // a comes first
	load    Load
	watched []string
	answers []any // the last ones, by node and watched probe
}

// actor is the behaviour of a node.
type actor struct {
	*Peer
	rtt, jitter   int64 // three of four answers have the jitter
	stall, period int64 // it stops for the first part of each period
	backlog       int64 // heartbeats that have waited since it stopped
	isMute        bool  // it sends heartbeats, and answers none
	takes         int64 // seqns in each beat, at most
	syncs         int64 // the late time of its journal in each beat
	says          Report
}

func (s *scene) play(words []string) []string {
	switch verb, args := words[0], words[1:]; verb {
	case "start":
		s.start(args)
	case "watch":
		s.watched, s.answers = args, nil
	case "ask":
		return []string{fmt.Sprint(s.ask(args[0], s.find(args[1])[0]))}
	case "wait":
		return s.wait(s.parseTime(args[0]))
	case "pause":
		s.step(s.parseTime(args[0]))
	case "members":
		s.setMembers(args)
	case "load":
		s.load.Writing, s.load.QuietBeats = args[0] == "writing", map[string]int{"quiet": promptInRow}[args[0]]
	case "idle":
		s.d.SetIdle(true)
	default:
		for _, x := range s.find(verb) {
			s.script(x, args[0], args[1:])
		}
	}
	return s.changes()
}

func (s *scene) start(args []string) {
	cfg := Config{Self: "a", Fill: DefaultFill, LagTime: DefaultLagTime}
	cfg.PreferReads = slices.Contains(args, "prefer-reads")
	*s = scene{t: s.t, d: New(cfg)}
	s.actors = []*actor{{Peer: s.d.Self(), takes: 10 * seqnsPerBeat}}
	s.setMembers(args[:1])
	s.d.SetTime(1000*ms, 0)
	for _, x := range s.actors[1:] {
		s.script(x, "hears", []string{strings.ReplaceAll(args[0], x.id, "")})
		x.SetLinked(!slices.Contains(args, "fresh"))
	}
	if !slices.Contains(args, "fresh") {
		s.wait(20 * beat)
	}
}

func (s *scene) setMembers(lists []string) {
	var groups []*Group
	for _, ids := range lists {
		var members []*Peer
		for _, x := range s.find(ids) {
			if s.d.now > 0 && !x.isMember() {
				x.NoteJoined()
			}
			members = append(members, x.Peer)
		}
		groups = append(groups, NewGroup(members))
	}
	s.d.SetGroups(groups)
}

// find returns a node for each letter, and adds the unknown ones.
func (s *scene) find(ids string) (found []*actor) {
	for id := range strings.SplitSeq(ids, "") {
		i := slices.IndexFunc(s.actors, func(x *actor) bool { return x.id == id })
		if i < 0 {
			i = len(s.actors)
			s.actors = append(s.actors, &actor{Peer: s.d.AddPeer(id), rtt: ms, takes: 10 * seqnsPerBeat})
		}
		found = append(found, s.actors[i])
	}
	return found
}

// script changes the behaviour of x. A change of its report arrives with its next heartbeat.
func (s *scene) script(x *actor, verb string, args []string) {
	switch verb {
	case "links", "unlinks":
		x.SetLinked(verb == "links")
	case "rtt":
		x.rtt = s.parseTime(args[0])
	case "jitter":
		x.jitter = s.parseTime(args[0])
	case "syncs":
		x.syncs = s.parseTime(args[0])
	case "stalls": // for a time, in each period
		x.stall, x.period = s.parseTime(args[0]), s.parseTime(args[1])
	case "stops":
		x.stall, x.period = 1, 1
	case "mute":
		x.isMute = true
	case "runs":
		x.period, x.isMute = 0, false
	case "takes": // a share of the writes, such as 50%
		percent, err := strconv.ParseInt(strings.TrimSuffix(args[0], "%"), 10, 64)
		assert.Equal(s.t, nil, err)
		x.takes = seqnsPerBeat * percent / 100
	case "outside", "inside": // its window
		x.says.OutsideWindow = verb == "outside"
	case "hears":
		x.says.Hears = strings.Split(strings.Join(args, ""), "")
	case "unheard-by":
		x.says.Deaf = []byte{byte(slices.Index(x.says.Hears, args[0]))}
	case "blames":
		x.says.Complaints = args
	case "rates": // one node, and the others as quick
		x.says.Paces = Paces{}.with(slices.Index(x.says.Hears, args[0]), Pace(slices.Index(paceNames, args[1])))
	default:
		s.t.Fatalf("unknown input %q", verb)
	}
}

func (s *scene) parseTime(word string) int64 {
	d, err := time.ParseDuration(word)
	assert.Equal(s.t, nil, err)
	return int64(d)
}

func (s *scene) wait(d int64) (changes []string) {
	for passed := beat; passed <= d; passed += beat {
		s.step(0)
		if now := s.changes(); len(now) > 0 {
			changes = append(changes, fmt.Sprintf("+%v %s", time.Duration(passed), strings.Join(now, ", ")))
		}
	}
	return changes
}

// step plays one beat, which follows a pause of a if paused > 0.
func (s *scene) step(paused int64) {
	s.d.SetTime(s.d.now+paused+beat, paused)
	s.load.Newest += seqnsPerBeat
	s.load.Applied = min(s.load.Newest, s.load.Applied+s.actors[0].takes)
	for _, x := range s.actors[1:] {
		x.says.Applied = min(s.load.Newest, x.says.Applied+x.takes)
		if x.IsLinked() {
			x.act(s.d.now, paused)
		}
	}
	s.d.ReviewHearing()
	s.d.Judge(s.load)
}

func (x *actor) act(now, paused int64) {
	if x.period > 0 && now%x.period < x.stall {
		x.backlog++
		return
	}
	x.NoteMessage()
	x.says.LateSyncs += x.syncs
	x.SetReport(x.says)

	took := x.rtt + paused
	if now/beat%4 > 0 {
		took += x.jitter
	}
	for i := x.backlog; i >= 0 && !x.isMute && x.d.self.isMember(); i-- {
		x.NoteAnswer(now - took - i*beat)
	}
	x.backlog = 0
}

func (s *scene) ask(probe string, x *actor) any {
	if probes[probe] == nil {
		s.t.Fatalf("%q is none of %q", probe, slices.Sorted(maps.Keys(probes)))
	}
	return probes[probe](x.Peer)
}

// changes returns the watched answers that differ from the last ones.
func (s *scene) changes() (changes []string) {
	i := 0
	for _, x := range s.actors {
		for _, probe := range s.watched {
			answer := s.ask(probe, x)
			if i == len(s.answers) {
				s.answers = append(s.answers, answer)
			}
			switch answer {
			case s.answers[i]:
			case true:
				changes = append(changes, x.id+" "+probe)
			case false:
				changes = append(changes, x.id+" not "+probe)
			default:
				changes = append(changes, fmt.Sprint(x.id, " ", probe, " ", answer))
			}
			s.answers[i] = answer
			i++
		}
	}
	return changes
}
