package services

import (
	"bytes"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/servingtime"
	"github.com/ha/doozer/store"
)

// The drain of a host is stored in the marks of the host's instances, which outlast their servers. An instance
// that arrives at the host inherits the drain: its registration copies it into the instance's own mark, with the
// reason, the author and the remaining TTL.
//
// Any user can write a mark for a path that it may write, with any content. So an instance inherits a drain only
// if each user who has written the drain's mark since the drain began may also write the instance's path.

// hostDrain is the drain of a host, in the mark of the instance at source.
type hostDrain struct {
	Drain
	source string
}

// Hosts returns the hosts at which an instance may run: that of its address, and that of its owner, as in
// server[71]@h1. If it has no address, its name is used instead, as in web/h1 or web/10.0.0.1:80.
func (s *Status) Hosts() []string {
	hosts := []string{CanonicalHost(s.Instance)}
	if s.Parsed != nil {
		hosts[0] = CanonicalHost(s.Address)
	}
	if at := strings.LastIndexByte(s.Owner, '@'); at >= 0 {
		hosts = append(hosts, CanonicalHost(s.Owner[at+1:]))
	}
	return slices.Compact(slices.DeleteFunc(hosts, func(host string) bool { return host == "" }))
}

// otherHost returns the first of hosts that differs from host, or "".
func otherHost(hosts []string, host string) string {
	if i := slices.IndexFunc(hosts, func(h string) bool { return h != host }); i >= 0 {
		return hosts[i]
	}
	return ""
}

// setMarkAge tells a record how much of the TTLs in its drain mark has passed.
func (t *Tree) setMarkAge(r *Record) {
	if r.DrainMark.Exists() {
		ttl := servingtime.NewLifetimes(t.View, t.Now).Of(r.DrainMark.Path, r.DrainMark.Rev)
		r.SetMarkAge(ttl.Whole, ttl.Left, t.Now)
	}
}

// planInheritance returns the drains that an instance has after its registration, and the steps that change
// its mark, if any. applied is as in PlanCorrection, or nil.
func (t *Tree) planInheritance(
	plan *RegistrationPlan, r *Record, q *Registration, value []byte, applied *RegistrationPlan,
) (Drains, []store.Step) {
	before := r.Drains()
	if !IsInDefaultDir(q.Path) || !t.canBeFile(ctl.Drained+q.Path) || t.markAbove(q.Path) != "" {
		return before, nil
	}
	s := statusOfValue(q.Path, value)
	s.Owner = t.ownerOf(q.Session)
	hosts, drains, hasChanged := s.Hosts(), before, false

	if applied == nil {
		plan.isArrival = r.isArrival(q, s.Address)
	} else {
		for _, d := range applied.inherited {
			hosts = slices.DeleteFunc(hosts, func(host string) bool { return host == d.Host })
			if !ReadRecord(t.View, d.source).Drains().HasHost(d.Host) && drains.HasHost(d.Host) {
				drains, hasChanged = drains.End(d.Host).after, true
			}
		}
	}
	if plan.isArrival || applied != nil {
		hosts = slices.DeleteFunc(hosts, drains.HasHost)
		plan.inherited = t.findHostDrains(q.Path, hosts)
	}
	for _, d := range plan.inherited {
		d.Alias, d.isInherited = otherHost(s.Hosts(), d.Host), true
		drains, hasChanged = drains.Add(d.Drain).after, true
	}
	if !hasChanged {
		return before, nil
	}

	mark, err := DrainChange{after: drains}.Mark()
	if err != nil { // the mark is full, so the instance has other drains
		plan.inherited = nil
		return before, nil
	}
	return drains, stepsOfMark(r, mark)
}

// isArrival reports whether a request brings an instance to its hosts: it is the first of a registration, or has
// a new session or address. Other requests inherit nothing. So they need no search, and an operator can end a
// host's drain for a single instance.
func (r *Record) isArrival(q *Registration, address string) bool {
	file := &r.Listed
	if !file.Exists() {
		file = &r.Unlisted
	}
	if file.Session() != q.Session || file.claimRev() > q.Since {
		return true
	}
	_, isKnown := r.valueOf(q.Session)
	return isKnown && r.Status().Address != address
}

// findHostDrains returns, for each of some hosts that is drained, the drain which the instance at path
// inherits: the one that lasts longest.
func (t *Tree) findHostDrains(path string, hosts []string) (found []hostDrain) {
	if len(hosts) == 0 {
		return nil
	}
	marks, _ := store.CompileGlob(ctl.Drained + DefaultDir + "/**") // this glob is valid
	for _, host := range hosts {
		var best hostDrain
		t.View.Search(store.Search{Glob: marks}, func(f *store.File) bool {
			if !bytes.Contains(origin.Note(f.Fields), []byte(host)) {
				return true
			}
			source := ReadRecord(t.View, f.Path[len(ctl.Drained):])
			t.setMarkAge(source)
			for _, d := range source.Drains() {
				if d.Host == host && !d.isExpired() && (best.source == "" || d.outlasts(best.Drain)) && t.covers(d, path) {
					best = hostDrain{d, source.Path}
				}
			}
			return best.source == "" || best.TimeLeftMS != nil
		})
		if best.source != "" {
			found = append(found, best)
		}
	}
	return found
}

// outlasts reports whether d ends later than another drain.
func (d Drain) outlasts(other Drain) bool {
	return other.TimeLeftMS != nil && (d.TimeLeftMS == nil || *d.TimeLeftMS > *other.TimeLeftMS)
}

// covers reports whether all writers of a drain may write a path.
func (t *Tree) covers(d Drain, path string) bool {
	return d.writers != nil && !slices.ContainsFunc(d.writers, func(user string) bool { return !t.MayWrite(user, path) })
}

// markAbove returns the instance whose mark is in the place of a directory that the mark of path needs, or "".
func (t *Tree) markAbove(path string) string {
	for end := strings.LastIndexByte(path, '/'); end > 0; end = strings.LastIndexByte(path[:end], '/') {
		if _, rev := t.View.Get(ctl.Drained + path[:end]); rev > 0 {
			return path[:end]
		}
	}
	return ""
}
