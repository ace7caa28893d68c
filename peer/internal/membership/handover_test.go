package membership

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/store"
)

// observationFrom reads the slots as in "A1 b* C2 -": a star marks a silent member, a number the
// revision at which a node began to leave, and - a free slot. A is the node that leaves.
func observationFrom(text string, spares ...consensus.ID) *observation {
	o := &observation{healthy: map[consensus.ID]bool{}, leaving: map[consensus.ID]int64{}, spares: spares}
	for word := range strings.FieldsSeq(text) {
		if word == "-" {
			o.slots = append(o.slots, registry.Slot{})
			continue
		}
		id := word[:1]
		o.slots = append(o.slots, registry.Slot{ID: id})
		o.healthy[id] = !strings.HasSuffix(word, "*")
		if rest := strings.TrimSuffix(word[1:], "*"); rest != "" {
			o.leaving[id] = int64(rest[0] - '0')
		}
	}
	return o
}

// after is what a member does that has waited for a time with 10 s of -drain.
func after(waited time.Duration, before string, o *observation) handoverStep {
	d := departure{self: "A", drain: 10 * time.Second, before: observationFrom(before).otherMembers("A")}
	o.now = int64(waited)
	return d.next(o)
}

func TestDeparture(t *testing.T) {
	for _, c := range []struct {
		slots  string
		spares []consensus.ID
		now    handoverAction // at once
		soon   handoverAction // after 3 s
		late   handoverAction // after 9.5 s
	}{
		{"A B C", nil, announceLeaving, announceLeaving, announceLeaving},
		{"A1 B C", nil, giveSlot, giveSlot, giveSlot},
		{"A1 B C", []consensus.ID{"S", "T"}, giveSlot, giveSlot, giveSlot},
		{"A1", []consensus.ID{"S"}, giveSlot, giveSlot, giveSlot},
		{"A1 - -", nil, keepWaiting, keepWaiting, keepWaiting},
		{"A1 B", nil, giveSlot, giveSlot, giveSlot},
		{"A1 B*", nil, keepWaiting, keepWaiting, keepWaiting},
		{"A1 B -", nil, keepWaiting, keepWaiting, giveSlot},
		{"A1 B -", []consensus.ID{"S"}, keepWaiting, keepWaiting, giveSlot}, // the spare takes the free slot first
		{"A1 B C*", nil, keepWaiting, keepWaiting, giveSlot},
		{"A1 B C D*", nil, giveSlot, giveSlot, giveSlot},
		{"A1 B C D* E*", nil, keepWaiting, keepWaiting, giveSlot},
		{"A1 B2 C", nil, giveSlot, giveSlot, giveSlot},
		{"A2 B1 C", nil, keepWaiting, keepWaiting, giveSlot}, // B was stopped first
		{"A1 B2 C3", nil, giveSlot, giveSlot, giveSlot},
		// both are being stopped: no node can join before one has ended
		{"A1 B2 -", nil, keepWaiting, giveSlot, giveSlot},
		{"A2 B1 -", nil, keepWaiting, keepWaiting, giveSlot},
		{"A1 B2 C*", nil, keepWaiting, giveSlot, giveSlot},
		{"A1 B2 C D* E*", nil, keepWaiting, keepWaiting, giveSlot},
		{"A1 B2 - - -", nil, keepWaiting, giveSlot, giveSlot},
	} {
		for waited, want := range map[time.Duration]handoverAction{
			0:                       c.now,
			3 * time.Second:         c.soon,
			9500 * time.Millisecond: c.late,
		} {
			got := after(waited, c.slots, observationFrom(c.slots, c.spares...))
			assert.Equal(t, want, got.do, c.slots, waited)
			assert.Equal(t, got.do == keepWaiting, got.why != "", c.slots)
			if len(c.spares) > 0 && !strings.Contains(c.slots, "-") {
				assert.Equal(t, c.spares[0], got.to, c.slots)
			}
		}
	}
}

// While recovery is on, a member keeps its slot. It waits only if a missing member may return, and
// the others need one of the two.
func TestDepartureWithJournals(t *testing.T) {
	for slots, want := range map[string]handoverAction{
		"A B C":        announceLeaving,
		"A1":           keepSlot,
		"A1 B":         keepSlot,
		"A1 B C":       keepSlot,
		"A1 B C D":     keepSlot,
		"A1 B C D E*":  keepSlot,
		"A1 B2 C":      keepSlot,
		"A2 B1 C3":     keepSlot, // no member stays
		"A2 B1 C":      keepWaiting,
		"A1 B C*":      keepWaiting,
		"A1 B -":       keepWaiting,
		"A1 B C D*":    keepWaiting,
		"A1 B C D* E*": keepWaiting,
	} {
		o := observationFrom(slots, "S")
		o.recoverable = true
		for id := range o.healthyOthers("A") {
			o.stays = o.stays || o.leaving[id] == 0
		}
		assert.Equal(t, want, after(0, slots, o).do, slots)
		assert.Equal(t, keepSlot, after(5*time.Second, slots, o).do, slots)
		assert.Equal(t, keepSlot, after(time.Minute, slots, o).do, slots)
	}
}

// A member uses a spare only if its end would cost quorum, and leaves one journal group behind.
func TestDepartureWithSpares(t *testing.T) {
	change := spareChange{slot: registry.Slot{ID: "C"}, spare: "S"}
	ready := sparePlan{hasSpare: true, change: change}
	joint := func(p sparePlan) sparePlan {
		p.changing, p.joint = true, true
		return p
	}
	for name, c := range map[string]struct {
		slots           string
		plan            sparePlan
		now, soon, late handoverAction // at once, after 1 s, and after 7 s
	}{
		"not needed":  {"A1 B C", ready, keepSlot, keepSlot, keepSlot},
		"needed":      {"A1 B C*", ready, keepWaiting, promoteSpare, promoteSpare},
		"no link":     {"A1", sparePlan{registered: true}, keepWaiting, keepWaiting, keepSlot},
		"begun":       {"A1 B C*", joint(ready), promoteSpare, promoteSpare, promoteSpare},
		"complete":    {"A1 B S", joint(sparePlan{complete: true}), endChange, endChange, endChange},
		"abandoned":   {"A1 B C*", joint(sparePlan{unused: true, abandoned: true}), endChange, endChange, endChange},
		"unused":      {"A1 B C", joint(sparePlan{unused: true}), keepWaiting, keepWaiting, endChange},
		"not on disk": {"A1 B S", sparePlan{changing: true}, keepWaiting, keepWaiting, keepWaiting},
	} {
		o := observationFrom(c.slots)
		o.recoverable, o.stays, o.plan = true, true, c.plan
		assert.Equal(t, c.now, after(0, c.slots, o).do, name)
		assert.Equal(t, c.soon, after(time.Second, c.slots, o).do, name)
		assert.Equal(t, c.late, after(7*time.Second, c.slots, o).do, name)
		assert.Equal(t, keepSlot, after(8*time.Second, c.slots, o).do, name)
	}
}

// A member that is stopped together with others goes when those that were faster are back.
func TestDepartureReplaced(t *testing.T) {
	assert.Equal(t, keepWaiting, after(time.Second, "A B -", observationFrom("A2 B -")).do)
	assert.Equal(t, giveSlot, after(time.Second, "A B -", observationFrom("A2 C -")).do)
	assert.Equal(t, keepWaiting, after(time.Second, "A B C - -", observationFrom("A2 D - - -")).do)
	assert.Equal(t, giveSlot, after(time.Second, "A B C - -", observationFrom("A2 D E - -")).do)
}

// A member that was silent at the first observation is no new one.
func TestDepartureFirstLook(t *testing.T) {
	d := departure{self: "A", drain: 10 * time.Second}
	assert.Equal(t, keepWaiting, d.next(observationFrom("A2 B* -")).do)
	assert.Equal(t, keepWaiting, d.next(observationFrom("A2 B -")).do)
}

// The last member waits for -drain, and for longer while a node copies its tree.
func TestDepartureOfTheLast(t *testing.T) {
	alone := observationFrom("A2 - -")
	assert.Equal(t, keepWaiting, after(10*time.Second-1, "A", alone).do)
	assert.Equal(t, noTakeover, after(10*time.Second, "A", alone).do)
	alone.copied = int64(29 * time.Second)
	assert.Equal(t, keepWaiting, after(30*time.Second, "A", alone).do)
	assert.Equal(t, noTakeover, after(33*time.Second, "A", alone).do)
	alone.copied = int64(time.Hour)
	assert.Equal(t, noTakeover, after(time.Hour, "A", alone).do)
}

// A member that leaves a minority behind takes the slots of silent members from them.
func TestDepartureStrips(t *testing.T) {
	for slots, want := range map[string]string{
		"A1 B -":       " B -",
		"A1 B C*":      " B -",
		"A1 B C D*":    " B C D",
		"A1 B C D* E*": " B C - -",
		"A2 B1 C3":     " B C",
	} {
		o := observationFrom(slots)
		s := after(9500*time.Millisecond, slots, o)
		assert.Equal(t, giveSlot, s.do)
		left := ""
		for i, step := range o.slotChanges("A", s, 0) {
			switch {
			case o.slots[i].ID == "A":
				assert.Equal(t, store.Set, step.Kind)
			case step.Kind == store.Set:
				left += " -"
			default:
				left += " " + cmp.Or(o.slots[i].ID, "-")
			}
		}
		assert.Equal(t, want, left, slots)
	}
}

// A node that leaves stays until the others that would miss it have continued.
func TestDepartureApplied(t *testing.T) {
	member, spare := consensus.MemberInfo{Applied: 7}, consensus.MemberInfo{Applied: 7}
	info := consensus.Info{
		Quorum:    2,
		Members:   []consensus.MemberInfo{member, member, {}},
		Followers: []consensus.MemberInfo{spare},
	}

	assert.T(t, departureApplied(&info, 7))
	assert.T(t, !departureApplied(&info, 8))
	info.Followers[0].Applied = 6
	assert.T(t, !departureApplied(&info, 7), "it may pass writes on to this node")
	info.Followers[0].Suspect = true
	assert.T(t, departureApplied(&info, 7))
	info.Member = true
	assert.T(t, !departureApplied(&info, 7))
}
