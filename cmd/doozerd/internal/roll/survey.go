package roll

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file asks the cluster and its machines for their state. It changes nothing.

// survey is the state of a cluster, compared with its file. A roll takes one before it acts, and another
// afterwards if it may have changed a machine.
type survey struct {
	nodes   []node
	down    error    // the error of "doozer status", if it failed
	reports []report // in the order of the plan
}

// report is the state of one machine. A machine that is left out is not queried.
type report struct {
	machine
	joinResult        // the result of "doozerd join -dry-run"
	installed  string // the release installed on the machine
	err        error  // why the report is incomplete
	refused    bool   // err comes from "doozerd join", and not from ssh
	// noPreview is set if sudo has refused the commands that preview the change. The report then only
	// identifies the machine.
	noPreview bool
}

// listNodes runs "doozer status" at each peer until it succeeds, returns the listed nodes, and sets
// r.via to that peer. If the command fails everywhere, the nodes, the error and r.via come from the
// first peer that can run doozer at all. If no peer can, r.via is "".
func (r *roller) listNodes(ctx context.Context) (nodes []node, down error) {
	r.via = ""
	var noAccess []error
	for _, addr := range r.Peers {
		host := hostOf(addr)
		if slices.ContainsFunc(r.Without, func(word string) bool { return hostOf(word) == host }) {
			continue
		}
		said, err := r.query(ctx, host, r.doozer("status", "-o", "json")...)
		listed := decodeLines[node](said)
		switch {
		case err == nil && listed != nil:
			r.via = host
			return listed, nil
		case err == nil:
			err = fmt.Errorf("doozer status at %s lists no node", host)
		case errors.Is(err, ErrUnreachable):
			noAccess = append(noAccess, err)
			continue
		}
		_, denied := r.askRelease(ctx, host, "doozer")
		if denied != nil && r.askService(ctx, machine{host: host}) != nil {
			noAccess = append(noAccess, denied)
		} else if r.via == "" {
			r.via, nodes, down = host, listed, err
		}
	}

	switch {
	case r.via != "":
		return nodes, down
	case noAccess == nil:
		return nil, errors.New("-without leaves out all of the file's peers")
	}
	return nil, errors.Join(noAccess...)
}

// askRelease returns the release of a program. That needs no cluster, so it tests ssh and sudo.
func (r *roller) askRelease(ctx context.Context, host, program string) (string, error) {
	said, err := r.query(ctx, host, program, "-v")
	if err != nil && !errors.Is(err, ErrUnreachable) {
		err = fmt.Errorf("%w\nroll needs the package, and sudo without a password or a terminal. "+
			"Test that with: ssh -T %s sudo %s -v", err, host, program)
	}
	return parseRelease(said), err
}

// askService returns an error unless a machine runs its service.
func (r *roller) askService(ctx context.Context, m machine) error {
	state, err := r.query(ctx, m.host, "systemctl", "show", "--value", "--property=ActiveState", m.unit())
	if err != nil {
		return err
	}
	return m.checkService(state)
}

// surveyMachines asks the machines of the plan, one at a time, because ssh may ask for passwords.
func (r *roller) surveyMachines(ctx context.Context, nodes []node, down error) survey {
	s := survey{nodes: nodes, down: down}
	for _, m := range r.machines {
		rep := report{machine: m}
		if !m.leftOut {
			rep.err = r.fillReport(ctx, &rep)
		}
		s.reports = append(s.reports, rep)
	}
	return s
}

// fillReport queries one machine. It sends the cluster file only to a machine whose service runs. A
// strict sudoers file may allow the commands of a change, but not those of the preview. That is an error
// only with -dry-run or -strict.
func (r *roller) fillReport(ctx context.Context, rep *report) (err error) {
	rep.installed, err = r.askRelease(ctx, rep.host, "doozerd")
	switch isUnreachable := errors.Is(err, ErrUnreachable); {
	case err == nil:
		if err = r.askService(ctx, rep.machine); err == nil {
			err = checkInstalledRelease(rep.host, rep.installed)
		}
	case !isUnreachable && !r.DryRun && !r.Strict && r.askService(ctx, rep.machine) == nil:
		rep.noPreview = true
		return nil
	case isUnreachable || rep.role == backup:
		err = fmt.Errorf("%w\n%s", err, rep.wayAround())
	}
	if err != nil {
		return err
	}

	out, errs, err := r.capture(ctx, queryLimit, r.joinCommand(rep.machine, "-dry-run"), "")
	rep.joinResult, rep.refused = parseJoin(out+errs), err != nil && !errors.Is(err, ErrUnreachable)
	if isDenial(err, errs) && !r.DryRun && !r.Strict {
		*rep = report{machine: rep.machine, noPreview: true}
		return nil
	}
	return err
}

// isDenial reports whether sudo has refused to run doozerd: the exit status is 1, and no line of stderr
// begins with "doozerd". doozerd's own errors have that prefix, and a crash has another exit status.
func isDenial(err error, stderr string) bool {
	var exit interface{ ExitCode() int }
	return errors.As(err, &exit) && exit.ExitCode() == 1 && !strings.Contains("\n"+stderr, "\ndoozerd")
}
