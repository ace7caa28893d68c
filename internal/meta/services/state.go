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

// State says whether a service's clients are directed to an instance, and why. Scripts and alerts depend
// on these words.
type State string

// The states of an instance. See Record.Status for their precedence.
const (
	Healthy   State = "healthy"   // in the service's directory, and its health check succeeds
	Warning   State = "warning"   // in the service's directory, and its health check warns
	NoCheck   State = "no-check"  // in the service's directory, without a health check
	Unusable  State = "unusable"  // in the service's directory, but DNS, templates or Prometheus skip it
	Unhealthy State = "unhealthy" // out of the service's directory, because its health check fails
	Draining  State = "draining"  // to be taken out of rotation, but its server has not confirmed that
	Drained   State = "drained"   // taken out of rotation by a file in ctl.Drained
)

// States returns all states.
func States() []State {
	return []State{Healthy, Warning, NoCheck, Unusable, Unhealthy, Draining, Drained}
}

// IsUsable reports whether an instance in this state is in rotation for all of its service's clients,
// and is not being drained.
func (s State) IsUsable() bool { return s == Healthy || s == Warning || s == NoCheck }

// Status describes an instance. It is the JSON of "doozer services" and of /v1/services.
type Status struct {
	Path     string `json:"path"`
	Service  string `json:"service"`
	Instance string `json:"instance"`
	// Address is the instance's host and port. If the registered value cannot be parsed, Address is that
	// whole value.
	Address string `json:"address,omitempty"`
	State   State  `json:"state"`
	Listed  bool   `json:"listed"`
	Reason  string `json:"reason,omitempty"`  // why the instance is in its state
	Failure string `json:"failure,omitempty"` // why the health check fails

	Session   string     `json:"session,omitempty"`
	Owner     string     `json:"owner,omitempty"` // the session's label; Record.Status leaves it empty
	Since     time.Time  `json:"since,omitzero"`
	DrainMark *DrainMark `json:"mark,omitempty"`

	Tags []string `json:"tags,omitempty"`
	// Meta is the result of ParseMeta. Only Records.Statuses sets it.
	Meta map[string]string `json:"meta,omitempty"`
	// Priority and Weight are nil if the registered value has no valid address.
	Priority *uint16 `json:"priority,omitempty"`
	Weight   *uint16 `json:"weight,omitempty"`
	Standby  bool    `json:"standby,omitempty"` // a listed instance of the service has a better Rank

	// Parsed is the registered value, or nil if that has no address.
	Parsed *Instance `json:"-"`

	value []byte // the registered value, as far as the tree has it
}

// DrainMark describes the mark of a drained instance.
type DrainMark struct {
	// By and Time are those of the first drain, like Status.Reason.
	By   string    `json:"by,omitempty"`
	Time time.Time `json:"time,omitzero"`
	// TimeLeftMS is the time until the last drain expires, or nil if one has no TTL.
	TimeLeftMS *int64        `json:"time_left_ms,omitempty"`
	Drains     []proto.Drain `json:"drains"`
}

// Status returns what the files of an instance say. It alone decides on the state and its reason.
func (r *Record) Status() Status {
	dir := path.Dir(r.Path)
	s := Status{
		Path: r.Path, Service: strings.TrimPrefix(dir, DefaultDir+"/"), Instance: path.Base(r.Path),
		Listed: r.Listed.Exists(),
	}
	file := &r.Listed
	if !s.Listed {
		file = &r.Unlisted
		s.Failure, _ = parseUnlisted(file.Value)
	}
	s.Since, s.Session = origin.Of(file.Fields).Time.UTC(), file.Session()

	value, isChecked := ParseCheckNote(origin.Note(file.Fields))
	if s.Listed {
		value = file.Value
	}
	in, unusable := parseValue(value)
	if unusable == nil {
		s.Address, s.Parsed, s.Priority, s.Weight = in.String(), &in, &in.Priority, &in.Weight
		unusable = checkReachable(r.Path, in)
	} else {
		s.Address = string(value)
	}
	s.Tags, s.value = in.Tags, value

	switch {
	case r.DrainMark.Exists():
		all := r.Drains()
		s.DrainMark = &DrainMark{By: all[0].By, Time: all[0].Time, TimeLeftMS: r.markTimeLeftMS(), Drains: all.Public()}
		s.State, s.Reason = Drained, s.DrainMark.Drains[0].Reason
		if r.IsRegistered() && !r.ConfirmsDrain() {
			s.State = Draining
		}
	case r.ConfirmsDrain(): // The drain mark is gone, but the server has not noticed yet.
		s.State, s.Reason = Drained, s.Failure
	case !s.Listed:
		s.State, s.Reason = Unhealthy, s.Failure
	case unusable != nil:
		s.State, s.Reason = Unusable, unusable.Error()
	case !isChecked || s.Session == "": // A copied file has the note but no session, and nothing checks its health.
		s.State = NoCheck
	case HasWarning(file.Fields):
		facts, _ := file.facts()
		s.State, s.Reason = Warning, facts.Warning
	default:
		s.State = Healthy
	}
	if s.State.IsUsable() && s.Reason == "" && isNested(r.Path) {
		s.Reason = "DNS and Prometheus find it only with the directory " + path.Dir(dir)
	}
	return s
}

// HasTag reports whether the instance has a tag. Like DNS and templates, it ignores case.
func (s *Status) HasTag(tag string) bool {
	return slices.ContainsFunc(s.Tags, func(t string) bool { return strings.EqualFold(t, tag) })
}

// addMeta sets Meta, or says in Reason why it is left out.
func (s *Status) addMeta() {
	if s.Parsed == nil {
		return
	}
	var err error
	if s.Meta, err = ParseMeta(s.value); err != nil && s.State.IsUsable() {
		s.Reason = strings.TrimPrefix(s.Reason+"; callers get no metadata: "+err.Error(), "; ")
	}
}

// Statuses describes the instances in the order of their paths. An instance is a standby if its
// service lists one of a better Rank.
func (all Records) Statuses() []Status {
	list, best := make([]Status, 0, len(all)), make(map[string]int)
	for _, r := range all.Sorted() {
		s := r.Status()
		s.addMeta()
		if rank, has := best[s.Service]; s.Listed && s.Parsed != nil && (!has || s.Parsed.Rank() < rank) {
			best[s.Service] = s.Parsed.Rank()
		}
		list = append(list, s)
	}
	for i, s := range list {
		rank, has := best[s.Service]
		list[i].Standby = has && s.Parsed != nil && s.Parsed.Rank() > rank
	}
	return list
}

// CheckUsable returns why DNS, templates or Prometheus would leave out a value at a path, or nil.
func CheckUsable(path string, value []byte) error {
	in, err := ParseInstance(value)
	if err != nil {
		return err
	}
	return checkReachable(path, in)
}

// CheckRegistered returns the error of CheckUsable if a program that registers value at path should be
// warned about it. Outside of DefaultDir, programs also register other things than servers, so a value
// without a port gets no warning there.
func CheckRegistered(path string, value []byte) error {
	if _, port, _ := splitPort(string(value)); port == 0 && !IsInDefaultDir(path) {
		return nil
	}
	return CheckUsable(path, value)
}

// isNested reports whether an instance's path is deeper than DefaultDir/<service>/<instance>, such as
// /services/prod/web/a.
func isNested(path string) bool {
	below, isInDefaultDir := strings.CutPrefix(path, DefaultDir+"/")
	return isInDefaultDir && strings.Count(below, "/") > 1
}

// checkReachable returns why DNS or Prometheus would leave out an instance with a valid address, or nil.
// It checks the form of the path only below DefaultDir, because it does not know which other directories
// are configured to hold services.
func checkReachable(path string, in Instance) error {
	below, isInDefaultDir := strings.CutPrefix(path, DefaultDir+"/")
	service, _, hasInstance := strings.Cut(below, "/")
	switch {
	case isInDefaultDir && !hasInstance:
		return errors.New("by default, DNS and Prometheus read only " + DefaultDir + "/<service>/<instance>")
	case isInDefaultDir && !isNested(path) && !IsLabel(service):
		return fmt.Errorf("DNS leaves out the service, because %.80q is no DNS label", service)
	case !in.Addr.IsValid() && in.Port == 0:
		return fmt.Errorf("DNS has no record for the host name %.80q, because it has no port", in.Name)
	}
	return nil
}
