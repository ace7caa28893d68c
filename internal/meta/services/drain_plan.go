package services

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// This file plans the transactions of a request that drains or undrains instances.

// The kinds of a DrainError, next to store.ErrIsDir, store.ErrNotDir and store.ErrRevMismatch.
var (
	ErrLastInstance    = errors.New("the last instance of a service")
	ErrUnknownInstance = errors.New("no such instance")
	ErrNotDrainable    = errors.New("the instance cannot be drained")
	ErrNotAllowed      = errors.New("the user may not change the instance")
)

// DrainError is the refusal of a drain or an undrain.
type DrainError struct {
	Kind error
	Text string
}

func (e *DrainError) Error() string { return e.Text }

// Unwrap returns the kind.
func (e *DrainError) Unwrap() error { return e.Kind }

func refusal(kind error, format string, args ...any) error {
	return &DrainError{kind, fmt.Sprintf(format, args...)}
}

// Operator is the client that sends a request for drains.
type Operator struct {
	// View is the part of Tree.View that the client may read.
	View interface {
		Searcher
		Get(path string) (value []byte, rev int64)
	}
	MayRead, MayWrite func(path string) bool
	// HaveLeft returns those of some paths at which an instance was registered within the last day.
	HaveLeft func(paths []string) map[string]bool
}

// DrainRun is a request for drains, and its progress. It takes one transaction for about 50 instances.
type DrainRun struct {
	// MarkRev, if it is set, is the revision that the mark of each instance must have, as in a store.Check.
	MarkRev *int64

	q        proto.DrainRequest
	result   proto.DrainResult
	hasBegun bool          // a transaction was applied
	pending  []drainTarget // the instances that are left for further transactions
}

// drainTarget is an instance that a request changes.
type drainTarget struct {
	path  string
	alias string // its other host: see proto.Drain.Alias
	// isLate is true if the instance has arrived at the host during the request. It would have inherited the
	// drain a moment later, so no guard applies.
	isLate bool
}

// maxDrainPaths bounds the instances that one request names. The plan takes some kilobytes for each.
const maxDrainPaths = 4096

// NewDrainRun checks a request, and returns its run.
func NewDrainRun(q proto.DrainRequest) (_ *DrainRun, err error) {
	if len(q.Paths) > maxDrainPaths {
		return nil, fmt.Errorf("a request drains at most %d instances by name, not %d", maxDrainPaths, len(q.Paths))
	}
	if q.Host != "" {
		if q.Host, err = ParseHost(q.Host); err != nil {
			return nil, fmt.Errorf("host: %w", err)
		}
	} else if len(q.Paths) == 0 {
		return nil, errors.New("name the paths of instances, or a host")
	}
	if q.TTLMS != 0 {
		ms := min(max(q.TTLMS, 0), ctl.MaxLifetime.Milliseconds()+1) // a larger number would overflow
		if err := ctl.CheckLifetime(time.Duration(ms) * time.Millisecond); err != nil {
			return nil, fmt.Errorf("ttl: %w", err)
		}
	}
	if err := origin.CheckReason(q.Reason); err != nil {
		return nil, err
	}
	for _, file := range q.Paths {
		if err := store.CheckPath(file); err != nil {
			return nil, err
		}
		if file == "/" || ctl.Contains(file) {
			return nil, fmt.Errorf("%s is no instance: name the path of an instance, such as /services/web/a", file)
		}
	}
	return &DrainRun{q: q}, nil
}

// DrainPlan is the next transaction of a DrainRun.
type DrainPlan struct {
	// Steps fail if an instance has changed since the plan was made. They are only checks if Writes is false.
	Steps  []store.Step
	Writes bool

	result  proto.DrainResult // the run's result after the steps
	pending []drainTarget
}

// maxBatchBytes is the size of values at which a transaction takes no further instance.
const maxBatchBytes = 64 << 10

// Plan returns the next transaction. Before the first one, it checks all instances. The plan of a dry run has
// the effect on all instances, and no steps.
func (run *DrainRun) Plan(t *Tree, by *Operator) (*DrainPlan, error) {
	plan := &DrainPlan{result: run.result, pending: run.pending}
	plan.result.Instances = append([]proto.DrainedInstance{}, run.result.Instances...)
	if !run.hasBegun {
		plan.pending = run.findTargets(t, by, &plan.result)
	}

	var changes []instanceChange
	for _, target := range plan.pending {
		if run.hasBegun && len(changes) == store.MaxSteps/minInstanceSteps {
			break
		}
		change, err := run.planChange(t, by, target)
		if err != nil {
			return nil, err
		}
		changes = append(changes, change)
	}
	if err := run.applyGuards(t, by, plan, changes); err != nil {
		return nil, err
	}

	checked, bytes := make(map[string]bool), 0
	for _, c := range changes {
		if !run.q.DryRun {
			if bytes >= maxBatchBytes || len(plan.Steps)+len(c.checks)+len(c.writes) > store.MaxSteps {
				break
			}
			for _, s := range c.checks { // instances share sessions and survivors
				if !checked[s.Path] {
					checked[s.Path], plan.Steps = true, append(plan.Steps, s)
				}
			}
			for _, s := range c.writes {
				bytes, plan.Steps, plan.Writes = bytes+len(s.Value), append(plan.Steps, s), true
			}
		}
		plan.pending = plan.pending[1:]
		if !c.isLate || !slices.ContainsFunc(plan.result.Instances, c.isAbout) {
			plan.result.Instances = append(plan.result.Instances, proto.DrainedInstance{
				Path: c.path, Ended: c.Ended.Public(), Kept: c.Kept.Public(), NoServer: !c.record.IsRegistered(),
			})
		}
	}
	return plan, nil
}

// Advance records that a plan was applied, or needed no write. t is the tree at that revision. Advance
// reports whether the run needs a further plan.
//
// The run of a host ends with a look for instances whose registrations have crossed it: see
// Tree.PlanCorrection.
func (run *DrainRun) Advance(plan *DrainPlan, t *Tree, by *Operator) (goesOn bool) {
	run.result, run.pending, run.hasBegun = plan.result, plan.pending, true
	run.result.Rev = t.View.Applied()
	if len(run.pending) > 0 || len(run.q.Paths) > 0 || !plan.Writes {
		return len(run.pending) > 0
	}
	isDone := make(map[string]bool) // a drain that has expired meanwhile is not repeated
	for _, in := range run.result.Instances {
		isDone[in.Path] = !run.q.End
	}
	for _, target := range run.findTargets(t, by, new(proto.DrainResult)) {
		if ReadRecord(t.View, target.path).Drains().HasHost(run.q.Host) == run.q.End && !isDone[target.path] {
			target.isLate = true
			run.pending = append(run.pending, target)
		}
	}
	return len(run.pending) > 0
}

// Scope returns a glob that matches all instances that the run reads.
func (run *DrainRun) Scope() string {
	if slices.ContainsFunc(run.q.Paths, func(file string) bool { return !IsInDefaultDir(file) }) {
		return "/**"
	}
	return DefaultDir + "/**"
}

// Result returns what the run has done so far.
func (run *DrainRun) Result() *proto.DrainResult { return &run.result }

// findTargets returns the instances of the request, each once. It adds the files that it leaves out to result.
func (run *DrainRun) findTargets(t *Tree, by *Operator, result *proto.DrainResult) (targets []drainTarget) {
	seen := make(map[string]bool)
	for _, file := range run.q.Paths {
		if !seen[file] {
			seen[file], targets = true, append(targets, drainTarget{path: file})
		}
	}
	if targets != nil {
		return targets
	}

	host, ends := run.q.Host, run.q.End
	for _, r := range ReadRecords(by.View, DefaultDir+"/**").Sorted() {
		s := r.Status()
		if t.lives(s.Session) {
			s.Owner = t.ownerOf(s.Session)
		}
		drains, hosts := r.Drains(), s.Hosts()
		hasBothHosts := slices.ContainsFunc(drains, func(d Drain) bool { return d.Alias != "" })
		switch isAtHost := slices.Contains(hosts, host); {
		case drains.HasHost(host) && (ends || !r.IsRegistered()), drains.HasAlias(host) && (ends || !isAtHost):
			targets = append(targets, drainTarget{path: r.Path})
		case isAtHost && r.Listed.IsPlace():
			result.Contenders = append(result.Contenders, r.Path)
		case isAtHost && r.IsPlainFile() && !ends:
			result.PlainFiles = append(result.PlainFiles, r.Path)
		case isAtHost:
			targets = append(targets, drainTarget{path: r.Path, alias: otherHost(hosts, host)})
		// No server runs, its value is no address, or an unlisted file does not record the address.
		case s.Parsed == nil && !hasBothHosts && r.DrainMark.Exists() == ends:
			result.WithoutHost = append(result.WithoutHost, r.Path)
		}
	}
	return targets
}

// instanceChange is the plan for one instance.
type instanceChange struct {
	drainTarget
	DrainChange
	record         *Record
	checks, writes []store.Step
}

// minInstanceSteps is the number of checks that each instance adds to a transaction.
const minInstanceSteps = 3

func (c *instanceChange) isAbout(in proto.DrainedInstance) bool { return in.Path == c.path }

// planChange returns the change of one instance, without the guards.
func (run *DrainRun) planChange(t *Tree, by *Operator, target drainTarget) (c instanceChange, _ error) {
	if !by.MayRead(target.path) {
		return c, refusal(ErrNotAllowed, "this user may not read %s", target.path)
	}
	r := ReadRecord(t.View, target.path)
	t.setMarkAge(r)
	if want := run.MarkRev; want != nil && *want != r.DrainMark.Rev && (*want != store.Clobber || !r.DrainMark.Exists()) {
		return c, refusal(store.ErrRevMismatch, "the drains of the instance have changed meanwhile")
	}
	if err := run.checkTarget(t, by, r); err != nil {
		return c, err
	}

	c = instanceChange{drainTarget: target, record: r, DrainChange: r.Drains().End(run.q.Host)}
	if !run.q.End {
		ttl := time.Duration(run.q.TTLMS) * time.Millisecond
		c.DrainChange = r.Drains().Add(NewDrain(run.q.Host, target.alias, run.q.Reason, ttl))
	}
	mark, err := c.Mark()
	if err != nil {
		return c, refusal(ErrNotDrainable, "%s: %v", r.Path, err)
	}
	if !run.q.End || len(c.Ended) > 0 || mark == nil && r.DrainMark.Exists() {
		c.writes = stepsOfMark(r, mark)
	}

	session, moves := t.stepsToMove(r, mark != nil)
	if session == "" && c.writes != nil && (mark == nil || !run.q.End) {
		for _, f := range r.filesToWake() {
			moves = append(moves, setStep(f.Path, f.Value, origin.Note(f.Fields)))
		}
	}
	c.checks, c.writes = t.checksOf(r, session), append(c.writes, moves...)
	return c, nil
}

// stepsToMove returns the steps that unlist or list an instance in place of its server, and the server's session.
// The session is "" if only the server can move its file: it writes the file itself, or the node would lose or
// lack a long value.
func (t *Tree) stepsToMove(r *Record, isDrained bool) (session string, steps []store.Step) {
	file := &r.Listed
	if !file.Exists() {
		file = &r.Unlisted
	}
	facts, hasFacts := file.facts()
	if !hasFacts || !t.lives(file.Session()) || r.Listed.Exists() && r.Unlisted.Exists() {
		return "", nil
	}
	value, isKnown := r.valueOf(file.Session())
	want := wantedFile{session: file.Session(), value: value, isDrained: isDrained, facts: facts}
	want.failure, _ = parseUnlisted(r.Unlisted.Value)
	want.facts.Claimed, want.facts.IsLong = file.claimRev(), !isKnown || len(value) > maxNotedValue

	isProgramsValue := r.Listed.Rev > r.Listed.LinkRev // see proto.Registration.Keep
	switch {
	case isDrained == r.ConfirmsDrain():
		return want.session, nil
	case want.facts.IsLong && (want.isListed() || isProgramsValue), !t.canBeFile(want.pathFor(r.Path)):
		return "", nil
	}
	return want.session, t.stepsToRepair(r, &want, false)
}

// checkTarget returns an error if a path is no instance, or if a drain could not unlist it.
func (run *DrainRun) checkTarget(t *Tree, by *Operator, r *Record) error {
	isDir := func(dir string) bool {
		_, rev := by.View.Get(dir + r.Path)
		return rev == store.Dir
	}
	notInstance := refusal(store.ErrIsDir, "%s is not an instance; to list its instances: doozer services %[1]s", r.Path)
	switch isService := r.Path == DefaultDir || path.Dir(r.Path) == DefaultDir; {
	case r.IsRegistered():
	case run.q.End && !r.DrainMark.Exists() && slices.ContainsFunc(RecordDirs(), isDir):
		return notInstance
	case !run.q.End && (isService || isDir("") || isDir(ctl.Unhealthy)):
		return notInstance
	}
	if run.q.End {
		return nil
	}
	if err := r.CheckDrainable(); err != nil {
		return refusal(ErrNotDrainable, "%v", err)
	}

	// A path cannot be both a file and a directory.
	const inTheWay = "the drain mark of %s is in the way of %s; to remove it: doozer undrain %[1]s"
	if above := t.markAbove(r.Path); above != "" && by.MayRead(above) {
		return refusal(store.ErrNotDir, inTheWay, above, r.Path)
	}
	if isDir(ctl.Drained) {
		for _, below := range ReadRecords(by.View, r.Path+"/**").Sorted() {
			if below.DrainMark.Exists() {
				return refusal(store.ErrIsDir, inTheWay, below.Path, r.Path)
			}
		}
	}
	return nil
}

// applyGuards returns the error of the first guard that refuses the changes. A dry run lists all refusals in
// its result instead.
func (run *DrainRun) applyGuards(t *Tree, by *Operator, plan *DrainPlan, changes []instanceChange) error {
	var denied, unknown []string
	for _, c := range changes {
		if c.writes != nil && !by.MayWrite(c.path) {
			denied = append(denied, c.path)
		}
		if !run.hasBegun && !run.q.End && !run.q.New && !c.record.IsRegistered() && !c.record.DrainMark.Exists() {
			unknown = append(unknown, c.path)
		}
	}
	if unknown != nil {
		haveLeft := by.HaveLeft(unknown)
		unknown = slices.DeleteFunc(unknown, func(file string) bool { return haveLeft[file] })
	}
	last := run.keepOneInRotation(t, by, plan, changes)

	switch {
	case run.q.DryRun:
		plan.result.Denied, plan.result.Unknown, plan.result.Last = denied, unknown, last
	case denied != nil:
		return refusal(ErrNotAllowed, "this user may not write %s", denied[0])
	case len(unknown) > 0:
		return refusal(ErrUnknownInstance, "no server is registered as %s", unknown[0])
	case last != nil:
		return refusal(ErrLastInstance, "%s", DescribeLoss(last[0]...))
	}
	return nil
}

// keepOneInRotation picks a survivor for each listed instance: another instance of its service that stays
// listed. The transaction checks the survivor, so that concurrent drains cannot empty a service. The result has
// the instances without a survivor, in a list for each service.
func (run *DrainRun) keepOneInRotation(t *Tree, by *Operator, plan *DrainPlan, changes []instanceChange) [][]string {
	if run.q.End || run.q.Force {
		return nil
	}
	// The servers of plain files stop with their host, so they cannot keep a service available either.
	leaving := make(map[string]bool)
	for _, file := range plan.result.PlainFiles {
		leaving[file] = true
	}
	for _, target := range plan.pending {
		leaving[target.path] = true
	}

	survivors, lastByDir := make(map[string]*Record), make(map[string][]string)
	for i := range changes {
		c := &changes[i]
		dir := path.Dir(c.path)
		if !c.record.Listed.Exists() || c.isLate || slices.Contains(run.q.MayEmpty, dir) {
			continue
		}
		if survivors[dir] == nil {
			others := ReadRecords(by.View, path.Join(dir, "*"))
			maps.DeleteFunc(others, func(file string, _ *Record) bool { return leaving[file] })
			survivors[dir] = others.Survivor()
		}
		survivor := survivors[dir]
		if !survivor.StandsInFor(c.record) {
			lastByDir[dir] = append(lastByDir[dir], c.path)
			continue
		}
		c.checks = append(c.checks, store.Step{Kind: store.Check, Path: survivor.Path, Rev: store.Clobber})
		if mark := ctl.Drained + survivor.Path; t.canBeFile(mark) {
			c.checks = append(c.checks, store.Step{Kind: store.Check, Path: mark, Rev: store.Missing})
		}
	}

	var last [][]string
	for _, dir := range slices.Sorted(maps.Keys(lastByDir)) {
		last = append(last, slices.Sorted(slices.Values(lastByDir[dir])))
	}
	return last
}
