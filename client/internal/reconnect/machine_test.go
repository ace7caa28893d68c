package reconnect

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func randomEvent(m *Machine, r *rand.Rand) Event {
	l := m.current
	if len(m.links) > 0 {
		l = m.links[r.IntN(len(m.links))]
	}
	rarely := func() bool { return r.IntN(4) == 0 }
	distance := time.Duration(r.IntN(3)) * 2 * nearMargin
	events := []Event{
		Connected{l.id, distance}, Admitted{l.id, l.addr, rarely()}, Proved{l.id, !rarely(), rarely(), rarely()},
		Tick{Link: m.current.id}, Tick{Link: l.id}, Timer{}, Sickness{l.id, rarely()},
	}
	if rarely() && m.State() != Starting {
		events = []Event{
			NotReady{l.id}, Ended{Link: l.id}, Heard{l.id}, Hint{time.Duration(r.IntN(2)) * time.Second},
			Measured{Distance: 10 * nearMargin}, CallRefused{}, CallWaits{}, NodeLeaves{},
			RenewalLate{Within: time.Duration(r.IntN(2)) * Stagger}, RenewalDone{},
			Lateness{m.current.id, true}, Lateness{l.id, rarely()}, Overtook{l.id}, NodeCrowded{},
			Identified{l.id, l.addr}, RenewalOverdue{time.Second, 0, rarely()},
		}
	}
	return events[r.IntN(len(events))]
}

// After any events, the machine has one handshake for each address, leaves no call waiting, and finds
// the only node that works.
func TestAnyOrderOfEvents(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		m := New(Config{Keepalive: keepalive, MaxBackoff: maxBackoff, Patient: true, GiveUp: time.Duration(r.IntN(2)) * time.Second}, r)
		var now Time
		callWaits := false
		step := func(e Event) {
			callWaits = callWaits || e == Event(CallRefused{})
			for _, a := range m.Step(now, e) {
				switch a.(type) {
				case Stay, Use:
					callWaits = false
				}
			}
			asked := map[string]bool{}
			for _, l := range m.links {
				if l.isAttempt() && l.phase > connected {
					if asked[l.addr] {
						t.Fatalf("seed %d: two handshakes with %s", seed, l.addr)
					}
					asked[l.addr] = true
				}
			}
			if m.Deadline() <= now || m.State() == Closed || m.State() == Ready && len(asked) > 0 {
				t.Fatalf("seed %d: after %#v: %v at %v until %v, asking %v", seed, e, m.State(), now, m.Deadline(), asked)
			}
		}

		step(Addresses{Given: []string{"a", "b", "c"}})
		for range r.IntN(300) {
			now = min(now+time.Duration(r.IntN(3))*Stagger, m.Deadline())
			step(randomEvent(m, r))
		}
		for end := now + AttemptLimit; callWaits || !m.State().Serves(); {
			switch l := m.firstLink(func(l *link) bool { return l.isBusy() && l.phase != connected }); {
			case l == nil:
				if now = m.Deadline(); now > end {
					t.Fatalf("seed %d: stuck in %v", seed, m.State())
				}
				step(Timer{})
			case l.addr != "a":
				step(Ended{Link: l.id})
			default:
				step(Connected{Link: l.id})
				step(Admitted{Link: l.id, Node: l.addr})
				step(Proved{Link: l.id, Quorum: true})
				step(Overtook{l.id})
			}
		}
	}
}
