// Package roll takes a cluster file to all machines of its cluster, and restarts one at a time. One such
// run is a roll.
//
// A roll reaches the machines only through ssh and sudo, and runs the commands that an operator would
// type. It surveys all machines to make its plan, gives each machine its turn, and surveys them again
// for the final summary. A restart or reload is due if a service does not yet run with its installed
// files. A finding, or obstacle, is a problem that "doozer status" reports.
//
// A roll keeps no record: "doozerd join" says what each machine lacks, so a roll can be repeated.
// plan.go, releases.go, compare.go and decide.go make all decisions, and the rest is the I/O around them.
package roll

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
)

// Config has the settings of a roll, which applies a cluster file to one machine after another.
type Config struct {
	Path, Text string   // the cluster file's path and content
	BackupText string   // the part of the cluster file that a backup gets
	Peers      []string // the cluster file's "peers"
	Members    int      // the cluster file's "members"
	FastWrites bool     // the cluster file's "fast-writes"
	MaxBytes   int64    // the cluster file's "max-bytes"; 0: none
	InRotation bool     // the cluster file has old secrets or two CAs

	Backups  []string // the backups' hosts; nil: use the names under which they report
	Without  []string // the hosts to leave out
	NoLock   bool
	DryRun   bool     // stop after the plan
	Strict   bool     // fail if the cluster still differs from the cluster file
	Operator string   // the operator's name and machine, stored in the lock
	Attended bool     // Confirm can ask a person
	Login    []string // the address and TLS flags that the doozer CLI needs on a node's machine

	Shell Shell
	Out   io.Writer // gets the plan and the progress
	// Confirm returns nil if the operator accepts a risk.
	Confirm func(ctx context.Context, risk string) error
}

// restartPause is the wait before join is retried on a broken node. It is longer than the delay after
// which systemd restarts a failed node.
const restartPause = 5 * time.Second

// roller is a roll in progress.
type roller struct {
	Config
	situation
	out  *printer
	via  string // the host on which the roll runs the doozer CLI
	lock *lock  // the latest process that startLock has started, or nil

	locksPlainly bool // use "doozer lock", because "doozer elect" has failed

	// oldCrashes has, by host, the baseline of systemd's restart count, against which the roll detects
	// new crashes. It is read when the roll begins, unless "doozer status" already reports crashes, and
	// again after the host's restart.
	oldCrashes map[string]int

	before    survey
	acted     bool     // a machine may have changed since the first survey
	restarted []string // the hosts of the nodes that this roll has restarted
}

// Run performs a roll: it applies the cluster file to one machine after another, with the restarts that
// this needs. Its error tells the operator how to continue, or how to go back.
func Run(ctx context.Context, cfg Config) error {
	cfg.NoLock = cfg.NoLock || cfg.DryRun
	r := &roller{Config: cfg, out: &printer{to: cfg.Out}, oldCrashes: make(map[string]int)}
	defer func() { r.lock.release() }()
	if err := r.prepare(ctx); err != nil {
		return fmt.Errorf("%w\nNothing was changed", orInterrupted(ctx, err))
	}
	if r.DryRun {
		r.out.printf("This was a dry run: nothing was changed.")
		return r.checkStrictly(r.before)
	}

	timingAgreed := !slices.ContainsFunc(r.answer.Obstacles, health.Obstacle.IsTiming)
	skipsMember := slices.ContainsFunc(r.machines, func(m machine) bool { return m.leftOut && m.role == member })
	for i, m := range r.machines {
		if m.leftOut {
			continue
		}
		r.uniform = timingAgreed && !skipsMember && i == len(r.machines)-1
		r.out.setHeading(fmt.Sprintf("[%d/%d] %s", i+1, len(r.machines), m.host))
		switch err := r.visit(ctx, m); {
		case err != nil && ctx.Err() != nil:
			return fmt.Errorf("%w at %s. Repeat the command to continue", cli.ErrInterrupted, m.host)
		case err != nil:
			advice := strings.TrimSpace("Fix the cause, and repeat the command.\n" + r.before.describeWayBack(r.Path))
			return fmt.Errorf("%w\nThe roll has halted at %s. %s", err, m.host, advice)
		}
	}
	r.out.setHeading("")
	return r.printResult(ctx)
}

// printResult prints the final summary. If the roll may have changed a machine, it surveys all machines
// again first.
func (r *roller) printResult(ctx context.Context) error {
	after := r.before
	if r.acted {
		nodes, down := r.listNodes(ctx)
		if after = r.surveyMachines(ctx, nodes, down); ctx.Err() != nil {
			return fmt.Errorf("%w in the last check. Repeat the command to finish", cli.ErrInterrupted)
		}
		if err := errors.Join(down, after.obstacles()); err != nil {
			r.out.printf("The last check has failed: %s", cli.OneLine(err))
		}
		r.printFaults()
	}
	r.out.printf("%s", after.describeResult(r.Config))
	return r.checkStrictly(after)
}

// checkStrictly implements -strict. With that flag, it returns an error if the cluster differs from the
// cluster file, or if a machine was left out.
func (r *roller) checkStrictly(s survey) error {
	if r.Strict && (s.differsCertainly(r.Config) || len(r.Without) > 0) {
		return fmt.Errorf("-strict: not all of the cluster matches %s", r.Path)
	}
	return nil
}

func orInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return cli.ErrInterrupted
	}
	return err
}

// prepare takes the lock, unless NoLock is set, and then makes and prints the plan. It changes no
// machine.
func (r *roller) prepare(ctx context.Context) error {
	nodes, down := r.listNodes(ctx)
	if !r.NoLock && down == nil {
		if err := r.holdLock(ctx); err != nil {
			return err
		}
		nodes, down = r.listNodes(ctx) // another roll may have run meanwhile
	}
	if r.via == "" {
		return down
	}
	if err := checkRunningReleases(nodes); err != nil {
		return err
	}
	if !r.NoLock && down != nil {
		return fmt.Errorf("%w\nA cluster that does not serve grants no lock. If this change repairs it, add -no-lock", down)
	}

	var err error
	if r.plan, err = makePlan(r.Config, nodes); err != nil {
		return err
	}
	r.before = r.surveyMachines(ctx, nodes, down)
	if err := r.before.obstacles(); err != nil {
		return err
	}
	if err := r.checkFormat(ctx); err != nil {
		return err
	}
	for _, line := range r.before.describePlan(r.Config) {
		r.out.printf("%s", line)
	}

	if err := r.checkQuorum(ctx); err != nil {
		return err
	}
	if err := r.look(ctx, lookLimit, "-wait"); err != nil {
		return err
	}
	if !r.crashed {
		for _, m := range r.machines {
			r.oldCrashes[m.host] = r.countCrashes(ctx, m)
		}
	}
	r.rotating = r.InRotation || slices.ContainsFunc(r.answer.Obstacles, health.Obstacle.IsRotation)
	r.known = r.faults()
	r.printFaults()
	return r.confirmPlan(ctx)
}

// checkQuorum checks in advance whether the first member that has to restart may stop. A roll that would
// halt at that member then halts before it writes any file.
func (r *roller) checkQuorum(ctx context.Context) error {
	m, restarts := r.before.firstMemberToRestart()
	if !restarts || r.before.down != nil {
		return nil
	}
	r.machine, r.phase = m, beforeRestart
	d, err := r.awaitDecision(ctx, func(s situation) decision { return s.decideBeginning(r.DryRun) })
	if d.action == ask && r.DryRun { // a real roll warns when it reaches that member
		r.out.printf("Warning: %s", d.why)
	}
	return err
}

// confirmPlan prints the risks of the plan, or asks the operator to accept them. An unattended roll may
// remove a setting without confirmation.
func (r *roller) confirmPlan(ctx context.Context) error {
	for _, risk := range []struct {
		text string
		asks bool
	}{
		{r.before.describeRemovals(r.Path), r.Attended}, {lowersLimit(r.MaxBytes, r.before.nodes), true},
	} {
		switch {
		case risk.text == "":
		case r.DryRun || !risk.asks:
			r.out.printf("%s.", risk.text)
		default:
			if err := r.Confirm(ctx, risk.text+"."); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *roller) printFaults() {
	for _, o := range r.answer.Obstacles {
		if o.IsTiming() || slices.Contains(r.known, o) {
			r.out.printf("Status says: %s.", o.Why)
		}
	}
}

// visit installs the cluster file on one machine, and restarts or reloads its service if necessary. It
// checks the cluster before and after the restart of a node.
func (r *roller) visit(ctx context.Context, m machine) error {
	r.machine = m
	if err := r.holdLock(ctx); err != nil {
		return err
	}
	if m.broken {
		r.acted = true
		r.out.showHeading()
	}
	due, err := r.join(ctx)
	// Retry after systemd has restarted the node: join may have seen a failure that the old files caused.
	if err != nil && m.broken && wait.Sleep(ctx, restartPause) {
		due, err = r.join(ctx)
	}
	switch {
	case err != nil:
		return err
	case m.role == backup && due == "":
		return nil
	case m.role == backup:
		return r.apply(ctx, due)
	}

	r.via = m.host // this host's client file now matches the cluster file
	switch {
	case due == "" && r.uniform && slices.ContainsFunc(r.answer.Obstacles, health.Obstacle.IsTiming):
		// The members' timing settings differ, and no later restart will fix that. Check the cluster
		// below.
	case due == "" && !m.silent: // if the node was unreachable, join may have started it: check below
		r.resumed = true
		return nil
	case due == restart:
		err = r.await(ctx, beforeRestart)
	}
	if err == nil && due != "" {
		err = r.apply(ctx, due)
	}
	if err != nil {
		return err
	}
	r.resumed = false
	return r.await(ctx, afterRestart)
}

// These are the systemctl verbs that "doozerd join -due" can ask for.
const (
	restart = "restart"
	reload  = "reload"
)

// join runs "doozerd join" on the current machine, and returns what the service needs: restart, reload
// or "". If it needs nothing, the command waits until the service is ready.
func (r *roller) join(ctx context.Context) (due string, err error) {
	unit := r.machine.unit()
	awaited := fmt.Sprintf(`the service is not ready yet: "systemctl status %s" there says why`, unit)
	out, errs, err := r.capture(ctx, changeLimit, r.joinCommand(r.machine, "-due"), awaited)
	result := parseJoin(errs)
	if result.files != nil {
		r.out.printf("  wrote %s", strings.Join(result.files, ", "))
	}
	if err != nil {
		return "", err
	}
	planned := r.before.reports[slices.Index(r.machines, r.machine)]
	for _, c := range result.changes {
		if !slices.Contains(planned.changes, c) {
			r.out.printf("  not in the plan: %s", c.text)
		}
	}
	for _, text := range result.warnings {
		if !slices.Contains(planned.warnings, text) {
			r.out.printf("  warning: %s", text)
		}
	}

	out = strings.TrimSpace(out)
	// Parse only the last line, because sudo can print text before it.
	due, _ = strings.CutSuffix(out[strings.LastIndex(out, "\n")+1:], " "+unit)
	if due != "" && due != restart && due != reload {
		return "", fmt.Errorf("join at %s has printed %.100q, which is neither a restart nor a reload", r.machine.host, out)
	}
	if due != "" {
		r.out.showHeading()
	}
	r.acted = r.acted || due+planned.due != "" || result.files != nil || planned.files != nil
	return due, nil
}

// apply restarts or reloads the service, and waits until it is ready on all its ports.
func (r *roller) apply(ctx context.Context, due string) error {
	unit := r.machine.unit()
	if err := r.holdLock(ctx); err != nil {
		return err
	}
	r.out.printf("  systemctl %s %s", due, unit)
	awaited := fmt.Sprintf(`%s hands over, or loads its data, for at most 15m: "systemctl status %[1]s" there says more`, unit)
	cmd := Command{Host: r.machine.host, Args: []string{"timeout", "15m", "systemctl", due, unit}}
	if _, _, err := r.capture(ctx, changeLimit, cmd, awaited); err != nil {
		return fmt.Errorf(`%w: "journalctl -u %s" there says why`, err, unit)
	}
	if due == restart && r.machine.role != backup {
		r.restarted = append(r.restarted, r.machine.host)
		// Take a new baseline, since a manual restart does not always reset systemd's count of automatic
		// restarts.
		r.oldCrashes[r.machine.host] = r.countCrashes(ctx, r.machine)
	}
	due, err := r.join(ctx)
	if err == nil && due == restart {
		return fmt.Errorf("%s still needs a restart: look for a drop-in of %s that overrides its settings", r.machine.host, unit)
	}
	if err == nil {
		r.out.printf("  It is ready.")
	}
	return err
}

// await polls the cluster until decide ends phase p, and asks the operator if the decision requires
// that.
func (r *roller) await(ctx context.Context, p phase) error {
	r.phase = p
	d, err := r.awaitDecision(ctx, decide)
	if err != nil {
		return err
	}
	if d.action == ask {
		asked := time.Now()
		err = r.Confirm(ctx, d.why)
		if err == nil && p == beforeRestart && time.Since(asked) > lookLimit {
			return r.lookAgain(ctx, d)
		}
	}
	if p == afterRestart {
		r.known = r.faults()
	}
	return err
}

// awaitDecision polls the cluster until decide returns an action other than retry. For halt, it also
// returns an error.
func (r *roller) awaitDecision(ctx context.Context, decide func(situation) decision) (decision, error) {
	noted := ""
	for begun, limit := time.Now(), lookLimit; ; limit = min(2*limit, maxLookLimit) {
		if err := r.look(ctx, limit, r.statusFlags()...); err != nil {
			return decision{}, err
		}
		r.waited = time.Since(begun)
		switch d := decide(r.situation); d.action {
		case retry:
			if d.why != noted {
				r.out.printf("  waiting: %s", d.why)
			}
			noted = d.why
		case halt:
			return d, errors.New(d.why)
		default:
			return d, nil
		}
	}
}

// statusFlags returns the flags of "doozer status" for the present phase.
func (r *roller) statusFlags() []string {
	if r.phase == afterRestart {
		return []string{"-wait"}
	}
	flags := []string{"-may-stop", r.machine.host}
	for _, host := range r.excusedMembers() {
		flags = append(flags, "-without", host)
	}
	return flags
}

// look runs "doozer status" with args, and stores the verdict in r.answer. It also updates r.crashed and
// r.hasRoom, which tell whether reported restarts are crashes, and whether the restarted nodes admit
// clients.
func (r *roller) look(ctx context.Context, limit time.Duration, args ...string) (err error) {
	r.answer, err = r.askClearance(ctx, limit, args...)
	r.crashed = slices.ContainsFunc(r.answer.Obstacles, health.Obstacle.IsRestarts) &&
		slices.ContainsFunc(r.machines, func(m machine) bool { return r.hasCrashed(ctx, m) })
	r.hasRoom = slices.ContainsFunc(r.answer.Obstacles, health.Obstacle.IsRefusals) && r.restartedNodesAdmit(ctx)
	return err
}

// restartedNodesAdmit reports whether all nodes that the roll has restarted admit their clients.
func (r *roller) restartedNodesAdmit(ctx context.Context) bool {
	said, _ := r.query(ctx, r.via, r.doozer("status", "-o", "json")...) // a missing status counts as a refusal below
	nodes := decodeLines[node](said)
	return !slices.ContainsFunc(r.restarted, func(host string) bool {
		st := statusAt(host, nodes)
		return st == nil || st.RefusesClients()
	})
}

// hasCrashed reports whether a member's crash count differs from its count in oldCrashes.
func (r *roller) hasCrashed(ctx context.Context, m machine) bool {
	return r.countCrashes(ctx, m) != r.oldCrashes[m.host]
}

// countCrashes returns how often systemd has restarted a member by itself, or -1 if the count is
// unavailable. It returns 0 for a machine that is left out, or is not a member.
func (r *roller) countCrashes(ctx context.Context, m machine) (count int) {
	if m.role != member || m.leftOut {
		return 0
	}
	// If the query fails, parsing the count fails below.
	said, _ := r.query(ctx, m.host, "systemctl", "show", "--property=NRestarts", m.unit())
	_, number, _ := strings.Cut(said, "NRestarts=")
	if _, err := fmt.Sscan(number, &count); err != nil {
		return -1
	}
	return count
}

// lookAgain checks that the cluster has not become worse while the roll waited for the operator's
// confirmation.
func (r *roller) lookAgain(ctx context.Context, accepted decision) (err error) {
	if err = r.look(ctx, 2*lookLimit, r.statusFlags()...); err != nil {
		return err
	}
	if d := decide(r.situation); d != accepted && d.action != proceed {
		return errors.New(d.why)
	}
	return nil
}
