package balance

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/seeded"
)

// habit is how a simulated program behaves.
type habit struct {
	conns   int
	every   int  // rounds between two answers
	stays   bool // it ignores the hint
	litters bool // it leaves its connections open when it moves
}

var (
	busy     = habit{conns: 1, every: 1}
	watching = habit{conns: 1, every: 2}
	pooling  = habit{conns: 3, every: 1, litters: true}
	pinned   = habit{conns: 1, every: 1, stays: true}
)

type program struct {
	habit
	node, hints int
	clients     []Client
}

// simulation is a cluster whose members know each other's numbers of the previous round.
type simulation struct {
	nodes    []Balancer
	members  []Member
	programs []*program
	round    int
	rand     seeded.Rand
}

func simulate(t *testing.T, h habit, counts ...int) *simulation {
	s := &simulation{nodes: make([]Balancer, len(counts)), rand: modeltest.Rand(t)}
	for node, count := range counts {
		s.members = append(s.members, Member{ID: strconv.Itoa(node), Age: Round, IsHealthy: true})
		s.addPrograms(h, node, count)
	}
	return s
}

func (s *simulation) addPrograms(h habit, node, count int) {
	for range count {
		p := &program{habit: h}
		s.programs = append(s.programs, p)
		s.connect(p, node)
	}
}

func (s *simulation) connect(p *program, node int) {
	for i := range p.clients {
		if !p.litters {
			s.nodes[p.node].Remove(&p.clients[i])
		}
	}
	p.node, p.clients = node, make([]Client, p.conns)
	for i := range p.clients {
		s.nodes[node].Add(&p.clients[i])
	}
}

// run returns how many hints the programs got.
func (s *simulation) run(d time.Duration) (hints int) {
	for range d / Round {
		s.round++
		known := slices.Clone(s.members)
		for i := range s.nodes {
			s.members[i].Clients = s.nodes[i].BeginRound()
			s.nodes[i].AskClients(slices.Concat(known[:i], known[i+1:]))
		}
		for i, p := range s.programs {
			if (s.round+i)%p.every != 0 || !p.takeAnswers() {
				continue
			}
			hints, p.hints = hints+1, p.hints+1
			if !p.stays {
				s.connect(p, (p.node+1+s.rand.IntN(len(s.nodes)-1))%len(s.nodes))
			}
		}
	}
	return hints
}

func (p *program) takeAnswers() (isAsked bool) {
	for i := range p.clients {
		isAsked = p.clients[i].TakeHint() || isAsked
	}
	return isAsked
}

func (s *simulation) counts() []int {
	counts := make([]int, len(s.nodes))
	for _, p := range s.programs {
		counts[p.node]++
	}
	return counts
}

func TestClientsSpreadAndThenStay(t *testing.T) {
	for _, h := range []habit{busy, watching, pooling} {
		for _, start := range [][]int{
			{24, 24, 0}, {30, 18, 0}, {48, 0, 0}, {21, 20, 7}, {600, 600, 0}, {200, 200, 200, 0, 0},
			{200, 200, 200, 200, 0, 0, 0},
		} {
			s := simulate(t, h, start...)
			share := len(s.programs) / len(start)
			assert.Equal(t, 0, s.run(time.Minute), h, start)
			moves := s.run(4 * time.Minute)
			assert.T(t, slices.Min(s.counts()) >= share/2, h, start, s.counts())
			moves += s.run(5 * time.Minute)
			assert.T(t, moves <= len(s.programs)+50, h, start, moves)
			assert.Equal(t, 0, s.run(2*time.Minute), h, start, s.counts())
		}
	}
}

func TestCrowdMovesAtBoundedRate(t *testing.T) {
	s := simulate(t, busy, 5000, 5000, 0)
	for range 5 * time.Minute / Round {
		assert.T(t, s.run(Round) <= 2*maxAsked)
	}
	assert.T(t, slices.Min(s.counts()) > 2500, s.counts())
}

func TestEvenClusterAsksNoClient(t *testing.T) {
	for _, start := range [][]int{{100}, {0, 0, 0}, {7, 0, 0}, {16, 16, 16}, {22, 15, 11}, {130, 100, 70}} {
		assert.Equal(t, 0, simulate(t, busy, start...).run(10*time.Minute), start)
	}
}

func TestUnfitMemberCausesNoHint(t *testing.T) {
	for name, spoil := range map[string]func(*Member){
		"far":        func(m *Member) { m.RoundTrip = 7 * time.Millisecond },
		"sick":       func(m *Member) { m.IsHealthy = false },
		"leaving":    func(m *Member) { m.Age = staleAfter },
		"flapping":   func(m *Member) { m.IsHealthy = !m.IsHealthy },
		"restarting": func(m *Member) { m.ID += "'" },
	} {
		s := simulate(t, busy, 24, 24, 0)
		for range 10 {
			spoil(&s.members[2])
			assert.Equal(t, 0, s.run(50*time.Second), name)
		}
	}
}

// The pinned clients are older and busier, and their node stays crowded.
func TestPinnedClientsStarveNoOthers(t *testing.T) {
	s := simulate(t, pinned, 200, 0, 0)
	s.run(Round)
	s.addPrograms(watching, 0, 20)
	s.run(3 * time.Minute)
	assert.Equal(t, 200, s.counts()[0])

	s.run(time.Hour)
	for _, p := range s.programs {
		assert.T(t, p.hints == 1 || p.stays && p.hints <= 7, p.habit, p.hints)
	}
}

func TestHintIsWithdrawn(t *testing.T) {
	for _, isWithdrawn := range []bool{false, true} {
		s := simulate(t, pinned, 30, 0)
		s.run(time.Minute)
		s.nodes[0].AskClients(s.members[1:])
		if isWithdrawn {
			s.nodes[0].AskClients(nil)
		}
		assert.Equal(t, !isWithdrawn, slices.ContainsFunc(s.programs, (*program).takeAnswers))
	}
}
