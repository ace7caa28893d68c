package reconnect

import (
	"cmp"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

var update = flag.Bool("update", false, "write the machine's actions into the scenarios")

// TestScenarios plays the files in testdata. Each line has an input, and after "->" all actions that
// it causes. A scenario begins with one of these inputs, and options for Config:
//
//	new           a machine that has had no event
//	at a 20ms     a machine that knows a, b and c, and uses a at this distance
//	behind        a machine that knows only the address lb, and uses the node a there
//
// "wait 1s" lets time pass, and "+25ms" is the time of an action within it. "serves b" is "admitted b"
// and "proved b". "x5" repeats an input. parseEvent has the others.
//
// A link has the name of its address, with a ' while that name is taken. Each random time is the
// longest one, and addresses of one rank are in alphabetical order.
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
	lines, p := strings.Split(string(text), "\n"), &player{t: t}
	for i, line := range lines {
		if line == "" || line[0] == '#' {
			continue
		}
		in, want, _ := strings.Cut(line, "->")
		in, want = strings.TrimSpace(in), strings.TrimSpace(want)
		got := p.playLine(in)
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

// highest is a source of random numbers that always draws the highest one.
type highest struct{}

func (highest) Uint64() uint64 { return math.MaxUint64 }

// player plays scenarios.
type player struct {
	t        testing.TB
	machine  *Machine
	now      Time
	names    map[LinkID]string // of the open links
	ids      map[string]LinkID // the latest link with each name
	progress map[LinkID]uint64
	words    []string // of the input, that have not been used yet
}

// playLine plays an input, and returns its actions.
func (p *player) playLine(in string) string {
	words, times := strings.Fields(in), 1
	if n, err := strconv.Atoi(strings.TrimPrefix(words[len(words)-1], "x")); err == nil {
		words, times = words[:len(words)-1], n
	}
	var actions []string
	for range times {
		p.words = slices.Clone(words[1:])
		actions = append(actions, p.playVerb(words[0])...)
		if len(p.words) > 0 {
			p.t.Fatalf("%s: unknown words %q", in, p.words)
		}
	}
	return strings.Join(actions, ", ")
}

func (p *player) playVerb(verb string) []string {
	switch verb {
	case "new":
		p.newMachine()
	case "at":
		addr := p.takeWord()
		p.newMachine()
		distance := p.takeTime("", 0)
		unknown := p.words
		for _, in := range []string{"found " + addr, fmt.Sprint("connected ", addr, " ", distance), "serves " + addr, "found a b c"} {
			p.playLine(in)
		}
		p.words = unknown
	case "behind":
		p.newMachine()
		for _, in := range []string{"found given=lb", "connected lb", "serves lb node=a"} {
			p.playLine(in)
		}
	case "wait":
		return p.wait(p.takeTime("", 0))
	case "serves":
		name := p.words[0]
		actions := p.step(p.parseEvent("admitted"))
		p.words = append([]string{name}, p.words...)
		return append(actions, p.step(p.parseEvent("proved"))...)
	default:
		return p.step(p.parseEvent(verb))
	}
	return nil
}

func (p *player) newMachine() {
	p.machine = New(Config{
		Keepalive: p.takeTime("keepalive=", keepalive), MaxBackoff: maxBackoff, GiveUp: p.takeTime("give-up=", 0),
		Pinned: p.takeFlag("pinned"), Patient: p.takeFlag("patient"), AnyDistance: p.takeFlag("any-distance"),
		StartWithin: p.takeTime("deadline=", 0),
	}, rand.New(highest{}))
	p.now, p.names, p.ids, p.progress = 0, map[LinkID]string{}, map[string]LinkID{}, map[LinkID]uint64{}
}

func (p *player) wait(d time.Duration) (actions []string) {
	begun := p.now
	for p.machine.Deadline() <= begun+d {
		p.now = p.machine.Deadline()
		if due := p.step(Timer{}); len(due) > 0 {
			actions = append(actions, fmt.Sprintf("+%v %s", (p.now-begun).Round(time.Millisecond), strings.Join(due, ", ")))
		}
	}
	p.now = begun + d
	return actions
}

func (p *player) step(e Event) (actions []string) {
	for _, a := range p.machine.Step(p.now, e) {
		actions = append(actions, strings.TrimSpace(reflect.TypeOf(a).Name()+" "+p.describeAction(a)))
	}
	if at := p.machine.Deadline(); at <= p.now {
		p.t.Fatalf("after %#v the deadline is %v, at %v", e, at, p.now)
	}
	return actions
}

func (p *player) parseEvent(verb string) Event {
	switch verb {
	case "found":
		return p.parseAddresses()
	case "hint":
		return Hint{p.takeTime("", 0)}
	case "measured":
		return Measured{InLongRead: p.takeFlag("long-read"), Distance: p.takeTime("", 0)}
	case "refused":
		return CallRefused{}
	case "call":
		return CallWaits{}
	case "leaves":
		return NodeLeaves{}
	case "crowded":
		return NodeCrowded{}
	case "late":
		return RenewalLate{Within: p.takeTime("within=", 0), Left: p.takeTime("left=", 0)}
	case "overdue":
		return RenewalOverdue{Left: p.takeTime("left=", 0), Latency: p.takeTime("latency=", 0)}
	case "renewed":
		return RenewalDone{}
	}
	return p.parseLinkEvent(verb, p.takeWord())
}

func (p *player) parseLinkEvent(verb, name string) Event {
	id, known := p.ids[name]
	if !known {
		p.t.Fatalf("%s: there is no link %s", verb, name)
	}
	switch verb {
	case "connected":
		return Connected{id, p.takeTime("", 0)}
	case "active":
		return Active{id, p.takeTime("", 0)}
	case "not-ready":
		return NotReady{id}
	case "identified":
		node, _ := p.takeValue("node=")
		return Identified{id, cmp.Or(node, name)}
	case "admitted":
		node, _ := p.takeValue("node=")
		return Admitted{id, cmp.Or(node, strings.TrimRight(name, "'")), p.takeFlag("foreign")}
	case "proved":
		return Proved{id, !p.takeFlag("no-quorum"), p.takeFlag("no-history"), p.takeFlag("long-read")}
	case "ended":
		return Ended{id, p.takeFlag("broken")}
	case "sick", "healthy":
		return Sickness{id, verb == "sick"}
	case "late-call", "answered":
		return Lateness{id, verb == "late-call"}
	case "overtook":
		return Overtook{id}
	case "heard":
		return Heard{id}
	case "tick":
		if p.takeFlag("busy") {
			p.progress[id]++
		}
		bytes := int(p.takeTime("transfer=", 0).Seconds() * slowestRate)
		return Tick{id, p.progress[id], bytes, p.takeFlag("renewed"), p.takeFlag("needs-progress")}
	}
	p.t.Fatalf("unknown input %q", verb)
	return nil
}

// parseAddresses parses "a new:b given=x,y more". A node's id is its address, or precedes a colon.
func (p *player) parseAddresses() Addresses {
	addrs := Addresses{Found: map[string]string{}, More: p.takeFlag("more")}
	if given, ok := p.takeValue("given="); ok {
		addrs.Given = strings.Split(given, ",")
	}
	for len(p.words) > 0 {
		id, addr, _ := strings.Cut(p.takeWord(), ":")
		addrs.Found[id] = cmp.Or(addr, id)
	}
	return addrs
}

// describeAction returns the fields of an action, apart from their usual values. It names new links.
func (p *player) describeAction(action Action) string {
	switch a := action.(type) {
	case Connect:
		name := a.Addr
		for p.names[p.ids[name]] != "" {
			name += "'"
		}
		p.names[a.Link], p.ids[name] = name, a.Link
		return name
	case Drop:
		defer delete(p.names, a.Link)
		return p.names[a.Link]
	case Handshake:
		return p.names[a.Link] + textIf(a.Limit != AttemptLimit, " "+a.Limit.String())
	case Use:
		return p.names[a.Link] + textIf(a.KeepReads, " keep-reads")
	case Suspend:
		return p.names[a.Link] + " " + a.Silence.String()
	case Repeat:
		return p.names[a.Link]
	case Ping:
		return p.names[a.Link]
	case CheckQuorum:
		return textIf(a.Timed, "timed")
	case AskProgress:
		return textIf(a.WithRenewal, "with-renewal")
	case Stay:
		return textIf(a.Pause != 0, a.Pause.String())
	case RoundFailed:
		return strings.Join(a.Silent, " ")
	case Enter:
		return string(a.To)
	}
	return ""
}

func textIf(holds bool, text string) string {
	if holds {
		return text
	}
	return ""
}

// takeValue removes the first word with a prefix from the input, and returns its rest.
func (p *player) takeValue(prefix string) (value string, found bool) {
	for i, word := range p.words {
		if value, found = strings.CutPrefix(word, prefix); found {
			p.words = slices.Delete(p.words, i, i+1)
			return value, true
		}
	}
	return "", false
}

func (p *player) takeWord() string {
	word, _ := p.takeValue("")
	return word
}

func (p *player) takeFlag(name string) bool {
	_, found := p.takeValue(name)
	return found
}

func (p *player) takeTime(prefix string, usual time.Duration) time.Duration {
	text, found := p.takeValue(prefix)
	if !found {
		return usual
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		p.t.Fatal(err)
	}
	return d
}
