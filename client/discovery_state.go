package client

import (
	"cmp"
	"math"
	"path"
	"slices"
	"sync"
)

// This file derives the instances of a service from the files of its mirror. A change costs a logarithmic time.
// Lists take a linear time, so they are built only for the states in which the program asks for them.

// instanceTally sums up the instances among some files.
type instanceTally struct {
	best    int32 // the lowest rank, which is that of the active instances
	tickets int64 // the sum of the shares of the instances with that rank
}

// noRank is the best rank among files without a usable instance.
const noRank = math.MaxInt32

// tally sums up the instances of a node. A branch keeps its result, so a new list counts only its new branches.
func (n fileNode) tally() instanceTally {
	if n.branch == nil {
		if n.first == nil || n.first.instance.GetAddress() == "" {
			return instanceTally{best: noRank}
		}
		return instanceTally{n.first.instance.GetRank(), int64(n.first.instance.GetShare())}
	}
	if known := n.branch.tally.Load(); known != nil {
		return *known
	}
	sum := instanceTally{best: noRank}
	for _, child := range n.branch.children {
		t := child.tally()
		best := min(sum.best, t.best)
		sum = instanceTally{best, sum.ticketsOf(best) + t.ticketsOf(best)}
	}
	n.branch.tally.Store(&sum)
	return sum
}

// ticketsOf returns the tickets of the instances with a rank, which must not be above t.best.
func (t instanceTally) ticketsOf(rank int32) int64 {
	if t.best != rank {
		return 0
	}
	return t.tickets
}

// serviceState is the instances of one state of a service.
type serviceState struct {
	files  fileList
	prefix string // the service's directory, with a final slash

	allOnce, activeOnce sync.Once
	all, active         []Instance // use the methods allInstances and activeInstances
}

func (s *serviceState) tally() instanceTally { return fileNode{branch: s.files.root}.tally() }

// pick returns the active instance that has a drawn ticket. Each has as many tickets as its share, in the order
// of the names. draw returns a number from 0 to n-1. The tickets of the instances in except take no part.
func (s *serviceState) pick(draw func(n int64) int64, except []Instance) (Instance, bool) {
	type ticketRange struct{ first, count int64 }
	var skipped []ticketRange
	all := s.tally()
	for _, in := range except {
		if first, count := s.ticketsAt(s.prefix+in.Name, all.best); count > 0 {
			skipped = append(skipped, ticketRange{first, count})
		}
	}
	slices.SortFunc(skipped, func(a, b ticketRange) int { return cmp.Compare(a.first, b.first) })
	skipped = slices.Compact(skipped)

	tickets := all.tickets
	for _, r := range skipped {
		tickets -= r.count
	}
	if tickets == 0 {
		return Instance{}, false
	}
	ticket := draw(tickets)
	for _, r := range skipped {
		if ticket >= r.first {
			ticket += r.count
		}
	}
	return newInstance(s.holderOf(ticket, all.best), all.best), true
}

// ticketsAt returns the first ticket of the file at a path, and how many it has. best is the active rank.
func (s *serviceState) ticketsAt(path string, best int32) (first, count int64) {
	for b := s.files.root; b != nil; {
		i := indexOf(b.children, path)
		for _, earlier := range b.children[:i] {
			first += earlier.tally().ticketsOf(best)
		}
		n := b.children[i]
		if b = n.branch; b == nil && n.first.Path == path {
			count = n.tally().ticketsOf(best)
		}
	}
	return first, count
}

// holderOf returns the file that has a ticket, which must exist. best is the active rank.
func (s *serviceState) holderOf(ticket int64, best int32) *File {
	for nodes := s.files.topNodes(); ; {
		switch count := nodes[0].tally().ticketsOf(best); {
		case ticket >= count:
			nodes, ticket = nodes[1:], ticket-count
		case nodes[0].branch != nil:
			nodes = nodes[0].branch.children
		default:
			return nodes[0].first
		}
	}
}

// allInstances returns the usable instances. The list has no spare capacity, because callers may append to it.
func (s *serviceState) allInstances() []Instance {
	s.allOnce.Do(func() {
		if best := s.tally().best; best != noRank {
			s.all = slices.Clip(s.files.root.appendInstances(make([]Instance, 0, s.files.n), best))
		}
	})
	return s.all
}

// activeInstances returns the instances of the lowest rank.
func (s *serviceState) activeInstances() []Instance {
	s.activeOnce.Do(func() {
		isStandby := func(in Instance) bool { return in.Standby }
		if s.active = s.allInstances(); slices.ContainsFunc(s.active, isStandby) {
			s.active = slices.Clip(slices.DeleteFunc(slices.Clone(s.active), isStandby))
		}
	})
	return s.active
}

// leafInstances are the usable instances of a branch whose children are files.
type leafInstances struct {
	best int32 // the active rank, by which list marks its standbys
	list []Instance
}

// appendInstances appends the usable instances below a branch. best is the active rank. Each lowest branch keeps
// its instances, since copying them is several times as fast as collecting them from the files. Those slices never
// reach the program, so a list that it sorts does not affect later lists.
func (b *fileBranch) appendInstances(list []Instance, best int32) []Instance {
	if b.children[0].branch != nil {
		for _, child := range b.children {
			list = child.branch.appendInstances(list, best)
		}
		return list
	}
	known := b.instances.Load()
	if known == nil || known.best != best {
		known = &leafInstances{best, make([]Instance, 0, len(b.children))}
		for _, child := range b.children {
			if child.tally().best != noRank {
				known.list = append(known.list, newInstance(child.first, best))
			}
		}
		b.instances.Store(known)
	}
	return append(list, known.list...)
}

// newInstance returns the instance of a usable file. best is the active rank.
func newInstance(f *File, best int32) Instance {
	in := f.instance
	return Instance{
		Name: path.Base(f.Path), Address: in.GetAddress(), Host: in.GetHost(), Port: int(in.GetPort()),
		Priority: int(in.GetPriority()), Weight: int(in.GetWeight()), Tags: in.GetTags(),
		Standby: in.GetRank() > best, Warning: in.GetWarning(), Meta: in.GetMeta(), Value: f.Value, Rev: f.Rev,
	}
}
