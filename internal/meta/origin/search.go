package origin

import (
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/fields"
)

// RevTime is a revision with its time, which comes from the revision's first change that has a time.
type RevTime struct {
	Rev   int64
	Time  int64 // in nanoseconds since 1970; 0: the revision has none
	Pulse bool  // the revision is the pulse of a node
}

// TimeOf returns the time in the fields of a change, in nanoseconds since 1970, or 0. It allocates
// nothing.
func TimeOf(change []byte) int64 {
	for r := fields.Read(change); r.Next(); {
		if r.Number == fieldTime {
			return (epoch + int64(r.Varint())) * int64(time.Millisecond)
		}
	}
	return 0
}

// IsPulse reports whether a change is the pulse of a node.
func IsPulse(path string, deleted bool) bool {
	return !deleted && strings.HasSuffix(path, "/"+ctl.Applied) && strings.HasPrefix(path, ctl.Nodes+"/")
}

// Witnesses is the number of preceding pulses with which a change's time is compared to decide whether
// it is plausible. All nodes write pulses equally often, so each node has written two of the six in a
// cluster of three, and three in a cluster of two.
const Witnesses = 6

// MaxToWitnesses limits the revisions that are read to find the Witnesses pulses before a change. Nodes
// can be configured to write very few pulses.
const MaxToWitnesses = 1 << 20

// RevAt returns the revision that the tree had at a time, or 0 if the revisions do not go back so far.
// The history, journals and backups all use it, so they give the same answer.
//
// That is the highest revision with a plausible time that is not after at. So a revision without
// such a time counts from the next revision that has one, usually the next pulse (a node's heartbeat).
//
// In the journals of early releases, a change has the time of its node's own clock, which can be wrong.
// If it is ahead, the change counts from the next pulse of another node, by the rule above. If it is
// behind, the change would pull all earlier ones into the past. So a time is not plausible if it is
// before that of most of the preceding pulses. The oldest revisions have too few preceding pulses. They
// count as plausible, unless a later one was not.
func RevAt(newestFirst iter.Seq[RevTime], at time.Time) int64 {
	var s search
	for revTime := range newestFirst {
		if revTime.Time == 0 {
			continue
		}
		if revTime.Pulse {
			s.addWitness(revTime.Time)
		}
		if found, ok := s.decideCandidates(); ok {
			return found
		}
		if !time.Unix(0, revTime.Time).After(at) {
			s.addCandidate(revTime)
		}
	}

	if len(s.open) == 0 || s.refuted {
		return 0
	}
	return s.open[0].Rev
}

// search is the state of RevAt.
type search struct {
	open    []candidate // undecided candidates, the highest revision first
	read    int         // the number of revisions with a timestamp that were read so far
	refuted bool        // a candidate was rejected because its timestamp seemed wrong
}

// candidate is a possible result of RevAt: a revision whose time is not after the requested time. pulses
// collects the times of the pulses before that revision, which show whether its time is plausible.
type candidate struct {
	RevTime
	pulses []int64
	readAt int // the value of search.read when this candidate was added
}

// addCandidate adds a candidate, unless one with a higher revision has the same preceding pulses and a
// time that is at least as plausible. That keeps the list of undecided candidates short.
func (s *search) addCandidate(revTime RevTime) {
	if n := len(s.open); n == 0 || len(s.open[n-1].pulses) > 0 || s.open[n-1].Time < revTime.Time {
		s.open = append(s.open, candidate{RevTime: revTime, readAt: s.read})
	}
}

func (s *search) addWitness(pulse int64) {
	for i := range s.open {
		s.open[i].pulses = append(s.open[i].pulses, pulse)
	}
}

// decideCandidates counts one more revision as read, and examines the candidates for which enough
// preceding pulses are known. It returns the first candidate whose time is plausible.
func (s *search) decideCandidates() (rev int64, ok bool) {
	s.read++
	for ; len(s.open) > 0; s.open, s.refuted = s.open[1:], true {
		c := &s.open[0]
		if len(c.pulses) < Witnesses {
			return c.Rev, s.read-c.readAt > MaxToWitnesses
		}
		if slices.Sort(c.pulses); c.Time >= c.pulses[Witnesses/2-1] {
			return c.Rev, true
		}
	}
	return 0, false
}
