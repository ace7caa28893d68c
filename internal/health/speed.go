package health

import (
	"time"

	"github.com/ha/doozer/proto"
)

// Speed is how soon a member answers the other nodes.
type Speed struct {
	Slow   bool
	Behind bool          // The member cannot keep up with the writes.
	Answer time.Duration // how long it usually takes to answer the nearest member; 0: unknown
}

// Speeds returns each member's Speed, by id. A member is slow, or behind, if more than half of the other
// members in nodes say so. Its own report, and those of followers, count only if no other member
// reports: a slow member can be the last to know.
func Speeds(nodes ...*proto.Status) map[string]Speed {
	byMembers, byAll := make(map[string][]proto.MemberStatus), make(map[string][]proto.MemberStatus)
	for _, n := range nodes {
		for _, m := range n.Members {
			byAll[m.ID] = append(byAll[m.ID], m)
			if n.Member && n.ID != m.ID {
				byMembers[m.ID] = append(byMembers[m.ID], m)
			}
		}
	}

	rows := make(map[string]Speed)
	for id, reports := range byAll {
		if better := byMembers[id]; better != nil {
			reports = better
		}
		rows[id] = mergeSpeed(reports)
	}
	return rows
}

func mergeSpeed(reports []proto.MemberStatus) (s Speed) {
	slow, behind := 0, 0
	for _, m := range reports {
		if m.Behind {
			behind++
		}
		if m.Slow && IsHeard(m) {
			slow++
		}
		if d := time.Duration(m.AnswerUS) * time.Microsecond; d > 0 && (s.Answer == 0 || d < s.Answer) {
			s.Answer = d
		}
	}
	s.Slow, s.Behind = 2*slow > len(reports), 2*behind > len(reports)
	return s
}

// slowNetwork finds a network on which most of the reporting members wait long for any quorum.
func (f Facts) slowNetwork() Finding {
	members, slow := 0, 0
	for _, n := range f.nodes() {
		if n.Member {
			members++
		}
		if n.SlowNetwork {
			slow++
		}
	}
	if 2*slow <= members {
		return Finding{}
	}
	return Finding{AtRisk, causeNetwork, "the network between the members is slow",
		"Keep the nodes running. Look for congestion and packet loss between their machines"}
}

func (f Facts) slowMembers() Finding {
	speeds := Speeds(f.nodes()...)
	slow := f.members(func(m proto.MemberStatus) bool { return speeds[m.ID].Slow })
	if slow == nil {
		return Finding{}
	}
	why := subject(slow, "is", "are") + " slow"
	if margin(f.Status) <= len(slow) {
		why += ", and the loss of a fast member slows down all writes"
	}
	busiest := ""
	if f.Busiest != nil {
		busiest = f.Busiest()
	}
	if busiest != "" {
		return Finding{AtRisk, causeSlow, why + "; the client " + busiest + " causes most of the load",
			"Run doozer clients, and throttle or stop that client. If the member stays slow, check its machine"}
	}
	return Finding{AtRisk, causeSlow, why,
		"Look for a busy client with doozer clients, then for CPU load, swapping, packet loss and a slow disk on the machine"}
}
