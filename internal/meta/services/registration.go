package services

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file plans the request by which a server registers. A registration has one file, which belongs to its
// session. The file is at the registered path while the instance is listed, and in ctl.Unhealthy otherwise. So
// callers need not know about health or drains.

// The refusals of a registration.
var (
	ErrReplaced  = errors.New("another process has registered this path")
	ErrUnusable  = errors.New("the address is unusable")
	ErrNoSession = errors.New("there is no such session: it has ended, or never began")
)

// markInterval is how often a drained registration repeats its request, because its mark can expire.
const markInterval = 2 * time.Second

// Tree is the state from which a node plans registrations and drains. The planners do no I/O.
type Tree struct {
	// View is the whole tree. The planners reveal only the files of the instance that a request names, and the
	// drains that this instance inherits.
	View store.View
	// Now is the cluster's time.
	Now time.Time
	// LeaseOf returns the lease of a session.
	LeaseOf func(session string) time.Duration
	// MayWrite reports whether a user may write a path. The user "" stands for the clients that are not users.
	MayWrite func(user, path string) bool
}

// Registration is a request that says that the instance at Path exists.
type Registration struct {
	proto.Registration
	Path, Session string
}

// RegistrationPlan is what a node does about a Registration.
type RegistrationPlan struct {
	// Steps bring the files into the wanted state, and fail if they have changed since the plan was made. There
	// are none if the files are right.
	Steps []store.Step
	// State is the answer, without its revision.
	State proto.RegistrationState
	// ObeysDrain is true if the steps unlist a healthy instance of the request's session.
	ObeysDrain bool

	isArrival   bool        // the instance is new at its hosts, so the plan has looked for their drains
	changesMark bool        // the steps write or delete the instance's mark
	inherited   []hostDrain // the drains that the steps add to the instance's mark
}

// Validate returns an error if the request contradicts itself.
func (q *Registration) Validate() error {
	switch {
	case !slices.Contains([]proto.CheckResult{"", proto.CheckPassing, proto.CheckWarning, proto.CheckFailing}, q.Check):
		return fmt.Errorf("check is %.40q, and has to be passing, warning or failing", q.Check)
	case q.Take != proto.TakeAny && q.Take != proto.TakeAbandoned && q.Take != proto.TakeFree:
		return fmt.Errorf("take is %.40q, and has to be free or abandoned", q.Take)
	case q.Output != "" && q.Check == "":
		return errors.New("the output of a check needs check=failing or check=warning")
	case q.Since < 0:
		return errors.New("since has to be the rev of the previous answer")
	case q.Keep && q.Since == 0:
		return errors.New("keep needs since, the rev of the previous answer")
	case len(q.Value) > store.MaxValue:
		return store.ErrValueTooLarge
	}
	return store.CheckPath(q.Path)
}

// PlanRegistration returns the plan for a request that has passed Validate.
func (t *Tree) PlanRegistration(q *Registration) (*RegistrationPlan, error) {
	return t.planRegistration(q, nil)
}

// PlanCorrection returns the plan that follows an applied one, or nil if there is nothing to correct. t
// includes the applied steps.
//
// A transaction cannot check the marks of other instances, which its user may be unable to read. So it can
// cross the drain or the undrain of its host. Both sides look again after their write, and the later one sees
// the earlier one.
func (t *Tree) PlanCorrection(q *Registration, applied *RegistrationPlan) *RegistrationPlan {
	if !applied.isArrival {
		return nil
	}
	again := *q
	again.Take = proto.TakeFree // a successor that has arrived meanwhile keeps the path
	plan, err := t.planRegistration(&again, applied)
	if err != nil || !plan.changesMark { // the next request gets the error
		return nil
	}
	return plan
}

func (t *Tree) planRegistration(q *Registration, applied *RegistrationPlan) (*RegistrationPlan, error) {
	if _, rev := t.View.Get(q.Path); rev == store.Dir {
		return nil, store.ErrIsDir
	}
	r := ReadRecord(t.View, q.Path)
	want := wantedFile{session: q.Session, value: q.Value, facts: linkFacts{IsChecked: q.Check != "", Since: q.Since}}
	switch q.Check {
	case proto.CheckFailing:
		want.failure = failureText(q.Output)
	case proto.CheckWarning:
		want.facts.Warning = failureText(cmp.Or(strings.TrimSpace(q.Output), "the check warns without a message"))
	}
	plan := &RegistrationPlan{State: proto.RegistrationState{Path: q.Path}}
	if own, isKnown := r.valueOf(q.Session); q.Keep && isKnown && !bytes.Equal(own, q.Value) {
		want.value, plan.State.Kept = own, append([]byte{}, own...)
	}
	want.facts.IsLong = len(want.value) > maxNotedValue

	if err := CheckConnectable(q.Path, want.value); err != nil {
		return nil, err
	}
	if err := CheckRegistered(q.Path, want.value); err != nil {
		plan.State.Warning = err.Error()
	} else if _, err := ParseMeta(want.value); err != nil && IsInstance(q.Path, want.value) {
		plan.State.Notice = err.Error()
	}
	if !q.DryRun && !t.lives(q.Session) {
		return nil, ErrNoSession
	}
	if t.keepsPath(&r.Listed, q) || t.keepsPath(&r.Unlisted, q) {
		return nil, ErrReplaced
	}
	if q.DryRun {
		plan.State.Predecessor = t.describePredecessor(r, q)
		return plan, nil
	}

	t.setMarkAge(r)
	drains, mark := t.planInheritance(plan, r, q, want.value, applied)
	want.isDrained, plan.changesMark = len(drains) > 0, mark != nil
	if steps := append(mark, t.stepsToRepair(r, &want, q.Keep)...); steps != nil {
		plan.Steps = append(t.checksOf(r, q.Session), steps...)
		plan.ObeysDrain = want.isDrained && want.failure == "" && r.Listed.Session() == q.Session
	}
	want.describe(&plan.State, drains)
	return plan, nil
}

// lives reports whether a session exists. The name can be any text.
func (t *Tree) lives(session string) bool {
	_, rev := t.View.Get(ctl.Sessions + "/" + session)
	return session != "" && rev > 0
}

// keepsPath reports whether f belongs to another program, which keeps the path against a request.
//
// A recovery or a restore can bring back the file of a predecessor, which must not end the registration. Its
// link is older than the registration's previous answer, or names a session that has ended.
func (t *Tree) keepsPath(f *LinkedFile, q *Registration) bool {
	session := f.Session()
	switch {
	case !f.Exists(), session != "" && (session == q.Session || !t.lives(session)):
		return false
	case q.Since == 0 && q.Take == proto.TakeAny:
		return false
	case q.Since == 0 && q.Take == proto.TakeAbandoned:
		return session != "" && !t.isAbandoned(session)
	case f.Link == "": // a copy, for example from a backup, or another program's own file
		return f.Path == q.Path && f.Rev > q.Since && !bytes.Equal(f.Value, q.Value)
	}
	// No two registrations have held a path at the same revision. So a link with the request's Since is from
	// an earlier attempt with another session, whose answer was lost.
	facts, _ := f.facts()
	return f.claimRev() > q.Since && (q.Since == 0 || facts.Since != q.Since)
}

// isAbandoned reports whether a session has missed its renewals. Clients renew after a third or a half of the
// lease. A session that has outlived its whole lease was granted more time after an outage, in which its client
// could not renew it.
func (t *Tree) isAbandoned(session string) bool {
	file, _ := t.View.File(ctl.Sessions + "/" + session)
	age, lease := t.Now.Sub(origin.Of(file.Fields).Time), t.LeaseOf(session)
	return age > lease/3*2 && age <= lease
}

// ownerOf returns the label of a session, or else its name.
func (t *Tree) ownerOf(session string) string {
	text, _ := t.View.Get(ctl.Sessions + "/" + session)
	return cmp.Or(ctl.ParseSession(string(text)).Label, session)
}

// describePredecessor returns the instance that another live session has registered, or nil.
func (t *Tree) describePredecessor(r *Record, q *Registration) *proto.Predecessor {
	s := r.Status()
	if s.Session == q.Session || !t.lives(s.Session) {
		return nil
	}
	loses := CheckRegistered(q.Path, q.Value) != nil && CheckRegistered(q.Path, []byte(s.Address)) == nil
	return &proto.Predecessor{
		Address: CutText(s.Address, 300), Owner: t.ownerOf(s.Session), Abandoned: t.isAbandoned(s.Session),
		Replaceable: statusOfValue(q.Path, q.Value).Address != s.Address && !loses,
	}
}

// statusOfValue returns the status of an instance that is listed with a value, and has no health check.
func statusOfValue(path string, value []byte) Status {
	return (&Record{Path: path, Listed: LinkedFile{Value: value, Rev: 1}}).Status()
}

// describe completes the answer for an instance that has the wanted file and some drains.
func (w *wantedFile) describe(answer *proto.RegistrationState, drains Drains) {
	answer.Listed, answer.Watch = w.isListed(), w.pathFor(answer.Path)
	switch {
	case w.isDrained:
		answer.State, answer.AgainMS = string(Drained), markInterval.Milliseconds()
		answer.Reason = CutText(drains[0].Reason, origin.MaxReason)
	case w.failure != "":
		answer.State, answer.Reason = string(Unhealthy), w.failure
	default:
		s := statusOfValue(answer.Path, w.value)
		if s.State == NoCheck && w.facts.Warning != "" {
			s.State, s.Reason = Warning, w.facts.Warning
		} else if s.State == NoCheck && w.facts.IsChecked {
			s.State = Healthy
		}
		answer.State, answer.Reason = string(s.State), s.Reason
	}
}

// maxFailure is the most bytes that the tree keeps of the output of a check.
const maxFailure = 500

// failureText returns the output of a check as one short line, which cannot be mistaken for a drain.
func failureText(output string) string {
	words := strings.FieldsFunc(strings.ToValidUTF8(output, "\uFFFD"), func(c rune) bool {
		return unicode.IsSpace(c) || !unicode.IsPrint(c)
	})
	text := cmp.Or(strings.Join(words, " "), "the check failed without a message")
	if strings.HasPrefix(text, drainedWords) {
		text = "check: " + text
	}
	if len(text) > maxFailure {
		text = strings.ToValidUTF8(text[:maxFailure-len("…")], "") + "…" // drops a character that was cut in half
	}
	return text
}
