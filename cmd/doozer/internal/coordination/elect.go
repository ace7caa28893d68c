package coordination

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
)

// ElectVerb is "doozer elect".
var ElectVerb = subcmd.Verb{
	Name: "elect", Args: "<path> <value> <command...>", Min: 2, Max: 2, Runs: true, GroupFlags: addSessionFlags,
	Complete: subcmd.ByPosition(subcmd.BarePath),
	Brief:    "run a command while being the leader",
	Help: `Joins an election, and runs the command while this process is the leader. Others
read the value, usually an address, with "doozer leader". Everything else works
as in "doozer lock".

    $ doozer elect /job/leader 10.0.0.1:9000 sh -c './lead $DOOZER_LOCK_TOKEN'

With a health check, only a healthy process is a candidate. An unhealthy leader
stops its command and resigns, which causes a failover. If the command itself
starts the checked service, add -check-start:

    $ doozer elect -check-tcp 10.0.0.1:80 -check-start 30 /frontend 10.0.0.1 ./server

- A warning, as by -check-warn, is printed, and counts as healthy.
- Exit status 75: leadership was lost, or the leader was unhealthy. With -n,
  also an unhealthy candidate.
- Do not use elect for database failover: see
  "doozer help doc/guide-election.md".
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var c candidate
		fs.BoolVar(&c.try, "n", false, "do not wait")
		c.health.addFlags(fs, "campaign and lead", "resign")
		fs.Var(subcmd.LimitFlag(&c.startLimit), "check-start",
			"check only while the command runs, and allow this `time` for the first success")
		return c.run
	},
}

// candidate is one run of elect.
type candidate struct {
	try bool // -n: fail instead of waiting to become the leader
	// startLimit is -check-start, the time that the started command has to pass its first health check.
	// If it is 0, the checks begin before the candidate joins the election.
	startLimit time.Duration
	health     healthFlags
	led        bool // the candidate has won the election
}

func (c *candidate) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	err := validate.Path(args[0], false)
	if err != nil {
		return err
	}
	inv.WarnOfNoValue(args[1])
	err = c.health.chooseCheck(inv)
	if err != nil {
		return err
	}
	defer c.health.awaitCommand()
	checked := c.health.check.Run != nil
	if !checked && c.startLimit > 0 {
		return subcmd.UsageError("-check-start needs -check, -check-http or -check-tcp")
	}

	err = connectForLock(ctx, inv, !c.try)
	switch {
	case err != nil:
		return err
	case !checked:
		return withLock(ctx, inv, contender{args, 1, !c.try}, (*heldCommand).runCommand)
	case c.startLimit > 0:
		return withLock(ctx, inv, contender{args, 1, !c.try}, c.startAndCheck)
	}
	for {
		withdrawn, err := c.campaignWhileHealthy(ctx, inv, args)
		if !withdrawn || c.try {
			return err
		}
		inv.Report("%s; leaving the election", cli.OneLine(err))
	}
}

// campaignWhileHealthy waits for a successful check, and takes part in the election until the
// service is unhealthy. withdrawn reports whether that happened before the candidate won.
func (c *candidate) campaignWhileHealthy(
	ctx context.Context, inv *subcmd.Invocation, args []string,
) (withdrawn bool, _ error) {
	healthy, complained := make(chan struct{}), false
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	well, stop := c.watchHealth(func() { close(healthy) }, func(reason error) bool {
		if !c.try {
			complained = true
			inv.Report("%s; waiting (if the command starts the service, use -check-start)", reason)
		}
		return c.try
	})
	defer stop()
	defer context.AfterFunc(well, cancel)()

	var err error
	select {
	case <-healthy:
		if complained {
			inv.Report("the service is healthy; joining the election")
		}
		err = withLock(ctx, inv, contender{args, 1, !c.try}, func(h *heldCommand) error {
			c.led = true
			return h.runWhile(well)
		})
	case <-ctx.Done():
		err = inv.OrInterrupted(ctx.Err())
	}
	if !c.led && well.Err() != nil && inv.Life.Err() == nil {
		return true, subcmd.ExitError{Status: subcmd.ExitLost, Err: context.Cause(well)}
	}
	return false, err
}

// startAndCheck runs a command that starts the service, and ends it if the service is unhealthy.
func (c *candidate) startAndCheck(h *heldCommand) error {
	late := time.AfterFunc(c.startLimit, func() {
		h.end(subcmd.ExitError{
			Status: subcmd.ExitLost, Err: fmt.Errorf("no health check has succeeded within %v", c.startLimit),
		})
	})
	defer late.Stop()
	well, stop := c.watchHealth(func() { late.Stop() }, func(reason error) bool {
		h.inv.Report("%s; waiting for its start", reason)
		return false
	})
	defer stop()
	return h.runWhile(well)
}

// watchHealth runs the health checks until stop is called, and calls the function started at the first
// success. If the service becomes unhealthy after that, the returned context is canceled, with the
// reason as its cause. A failure before the first success cancels the context only if givesUp returns
// true.
func (c *candidate) watchHealth(started func(), givesUp func(reason error) bool) (well context.Context, stop func()) {
	well, end := context.WithCancelCause(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		wasHealthy := false
		for reason := range c.health.check.Changes(well) {
			if reason == nil {
				wasHealthy = true
				started()
				continue
			}
			reason = fmt.Errorf("the service is unhealthy: %.500s", cli.OneLine(reason))
			if wasHealthy || givesUp(reason) {
				end(reason)
				return
			}
		}
	}()
	return well, func() { end(nil); <-done }
}
