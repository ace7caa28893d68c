package services

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// An instance is drained, or out of rotation, while it has a mark: the file ctl.Drained/<path>, which lists its
// drains (see drain_mark.go). Callers do not know about marks:
//
//   - Each write of a registration checks the mark. So no write lists a marked instance.
//   - A drained registration has its file in ctl.Unhealthy, with DrainedText.
//   - The transaction that sets or deletes a mark also moves the registration's file: see drain_plan.go.
//   - A library of release 1.11.0 moves its file itself. For that, the transaction writes the file again, which
//     wakes the watch that the library has on it.
//   - A mark can expire, so a drained registration repeats its request.
const (
	drainedWords = "drained: out of rotation"
	beforeHealth = "; "
)

// DrainedText returns the content of a drained registration's file in ctl.Unhealthy. unhealthy says
// why its check fails, or is "".
func DrainedText(unhealthy string) []byte {
	if unhealthy == "" {
		return []byte(drainedWords)
	}
	return []byte(drainedWords + beforeHealth + unhealthy)
}

// parseUnlisted reads the content of a file in ctl.Unhealthy.
func parseUnlisted(text []byte) (unhealthy string, isDrained bool) {
	if unhealthy, isDrained = strings.CutPrefix(string(text), drainedWords); isDrained {
		unhealthy = strings.TrimPrefix(unhealthy, beforeHealth)
	}
	return unhealthy, isDrained
}

// Drain is a drain in the mark of an instance.
type Drain struct {
	proto.Drain

	isNew bool // the drain is not written yet, and the write will record its author and time
	// isVague is true if the mark does not record how it was set. The drain then counts as the drain by
	// name, and as that of any host of the instance.
	isVague bool
	// isInherited is true if the drain is not written yet, and is copied from another instance of its host.
	isInherited bool
	// writers are the users who have written the drain's marks, with "" for all clients that are not users. It is
	// nil if a mark does not record them. See drain_host.go.
	writers []string
}

// maxEarlier bounds Drain.Earlier. The first request always stays, because a nightly job must not push
// out the reason for which a machine was drained.
const maxEarlier = 3

// NewDrain returns the drain of a host, or by name if host is "". A ttl of 0 means none.
func NewDrain(host, alias, reason string, ttl time.Duration) Drain {
	d := Drain{Host: host, Alias: alias, Reason: reason, isNew: true}
	if ttl > 0 {
		d.TimeLeftMS = new(ttl.Milliseconds())
	}
	return d
}

func (d Drain) isExpired() bool { return d.TimeLeftMS != nil && *d.TimeLeftMS <= 0 }

// Drains are the drains of one instance: the drain by name first, and then those of hosts, the oldest
// first. The methods do not change their receiver.
type Drains []Drain

// Public returns the drains for an answer. A plain write of a mark can give it a reason of any length, which
// Public cuts.
func (all Drains) Public() []proto.Drain {
	list := make([]proto.Drain, len(all))
	for i, d := range all {
		list[i] = d.Drain
		list[i].Reason, list[i].Earlier = CutText(d.Reason, origin.MaxReason), slices.Clone(d.Earlier)
		for k := range d.Earlier {
			list[i].Earlier[k].Reason = CutText(d.Earlier[k].Reason, origin.MaxReason)
		}
	}
	return list
}

// CutText returns a text of at most so many characters. If it has cut the text, the last one is an ellipsis.
func CutText(text string, most int) string {
	if len(text) <= most || fmt.Sprintf("%.*s", most, text) == text {
		return text
	}
	return fmt.Sprintf("%.*s…", most-1, text)
}

// HasHost reports whether one of the drains is that of a host.
func (all Drains) HasHost(host string) bool {
	return slices.ContainsFunc(all, func(d Drain) bool { return d.Host == host })
}

// HasAlias reports whether one of the drains has a host as its alias.
func (all Drains) HasAlias(host string) bool {
	return slices.ContainsFunc(all, func(d Drain) bool { return d.Alias == host })
}

// DrainChange is the effect of a drain or an undrain on one instance.
type DrainChange struct {
	// Ended has the drains that an undrain ends, or the drain that a repetition replaces.
	Ended Drains
	// Kept has the drains that the change leaves as they are.
	Kept Drains

	after Drains // the drains that the mark lists after the change
}

// Add returns the effect of a new drain.
func (all Drains) Add(d Drain) DrainChange {
	// A vague drain counts as that of the host, unless no command has asked for the new one.
	c := all.split(func(old Drain) bool { return old.Host == d.Host || old.isVague && !d.isInherited })
	for _, old := range c.Ended {
		d.Earlier = append(slices.Clone(old.Earlier), old.DrainCause)
		if extra := len(d.Earlier) - maxEarlier; extra > 0 {
			d.Earlier = slices.Delete(d.Earlier, 1, 1+extra)
		}
		if !old.isVague { // the server may be down by now, and its other host unknown
			d.Alias = old.Alias
		}
	}
	if d.Host == "" {
		c.after = slices.Concat(Drains{d}, c.Kept)
	} else {
		c.after = slices.Concat(c.Kept, Drains{d})
	}
	// A host with its own drain is no alias, so that its undrain ends no other drain, even if repeated.
	for i, other := range c.after {
		if c.after.HasHost(other.Alias) {
			c.after[i].Alias = ""
		}
	}
	return c
}

// End returns the effect of ending the drain of a host, or the drain by name if host is "".
func (all Drains) End(host string) DrainChange {
	return all.split(func(d Drain) bool { return d.Host == host || d.isVague || host != "" && d.Alias == host })
}

// split returns the change that ends some drains. It keeps the others, unless they have expired and only
// wait for the deletion of their mark.
func (all Drains) split(ends func(Drain) bool) DrainChange {
	c := DrainChange{Ended: Drains{}, Kept: Drains{}}
	for _, d := range all {
		if ends(d) {
			c.Ended = append(c.Ended, d)
		} else if !d.isExpired() {
			c.Kept = append(c.Kept, d)
		}
	}
	c.after = c.Kept
	return c
}

// CheckDrainable returns an error if a drain cannot unlist the instance, because its file is of a kind
// that no server registers.
func (r *Record) CheckDrainable() error {
	switch {
	case r.IsPlainFile():
		return PlainFileError(r.Path)
	case r.Listed.IsPlace():
		return errors.New(r.Path + " is a contender's file in a lock or an election, not a registration")
	}
	return nil
}

// IsPlainFile reports whether the instance is listed by a file without a session.
func (r *Record) IsPlainFile() bool { return r.Listed.Exists() && r.Listed.Session() == "" }

// PlainFileError returns the refusal to drain a file without a session.
func PlainFileError(file string) error {
	return errors.New(file + " is a plain file, not a server's registration: to unlist it, use doozer rm")
}

// filesToWake returns the files that the change of a mark has to write again, with the same value and
// note, so that the registration notices the change.
func (r *Record) filesToWake() []LinkedFile {
	return slices.DeleteFunc([]LinkedFile{r.Listed, r.Unlisted}, func(f LinkedFile) bool {
		return f.Session() == "" || f.IsPlace()
	})
}

// reach ranks how usable an instance is for the service's clients.
type reach int

const (
	reachesNone      reach = iota // the instance is unlisted
	reachesMirrors                // the instance is listed, but its value is not an address
	reachesTemplates              // the instance is listed with a valid address
)

func (r *Record) reach() reach {
	switch {
	case !r.Listed.Exists():
		return reachesNone
	case r.Status().Parsed != nil:
		return reachesTemplates
	}
	return reachesMirrors
}

// StandsInFor reports whether all clients that can use another instance can also use r.
func (r *Record) StandsInFor(other *Record) bool { return r.reach() >= other.reach() }

// Survivor returns an instance that stays listed when those at some paths leave, preferably one with a
// valid address. It returns an empty record if there is none.
func (all Records) Survivor(leaving ...string) *Record {
	best := new(Record)
	for _, r := range all {
		if !r.DrainMark.Exists() && !slices.Contains(leaving, r.Path) && !best.StandsInFor(r) {
			if best = r; best.reach() == reachesTemplates {
				break
			}
		}
	}
	return best
}

// LastInRotation returns the paths of the listed instances for which no Survivor in their service stands in.
func (all Records) LastInRotation() map[string]bool {
	byService := make(map[string]Records)
	for file, r := range all {
		dir := path.Dir(file)
		if byService[dir] == nil {
			byService[dir] = make(Records)
		}
		byService[dir][file] = r
	}

	isLast := make(map[string]bool)
	for _, service := range byService {
		best := service.Survivor()
		for file, r := range service {
			survivor := best
			if r == best {
				survivor = service.Survivor(file)
			} else if !r.DrainMark.Exists() {
				continue // Survivor has compared best with r
			}
			if !survivor.StandsInFor(r) {
				isLast[file] = true
			}
		}
	}
	return isLast
}

// DescribeLoss says that a drain would take the last instances of a service out of rotation. last has
// their paths.
func DescribeLoss(last ...string) string {
	names := make([]string, len(last))
	for i, file := range last {
		names[i] = path.Base(file)
	}
	if len(last) == 1 {
		return fmt.Sprintf("%s is the last instance in rotation that you can see in %s", names[0], path.Dir(last[0]))
	}
	return fmt.Sprintf("%.200s are the last instances in rotation that you can see in %s",
		strings.Join(names, ", "), path.Dir(last[0]))
}

// CanonicalHost returns one spelling for the host of an address, or "" if there is none.
func CanonicalHost(address string) string {
	if IsLabel(address) { // the name of a machine can be a number, unlike the host in an address
		return strings.ToLower(address)
	}
	in, _ := ParseInstance([]byte(address))
	if in.Addr.IsValid() {
		return in.Addr.String()
	}
	return in.Name
}

// ParseHost returns the canonical spelling of a host that a user wants to drain.
func ParseHost(text string) (string, error) {
	if in, _ := ParseInstance([]byte(text)); CanonicalHost(text) == "" || in.Port != 0 {
		return "", fmt.Errorf("%.80q is not the name or the IP address of a machine, without a port", text)
	}
	return CanonicalHost(text), nil
}
