package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/child"
	"github.com/ha/doozer/cmd/doozer/internal/render"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/textfile"
)

// ExecVerb is "doozer exec".
var ExecVerb = subcmd.Verb{
	Name: "exec", Args: "<dir> <command...>", Min: 1, Max: 1, Runs: true, SurvivesOutage: true, TakesDir: true,
	GroupFlags: addCommandFlags,
	Brief:      "run a command with files as environment",
	Help: `Runs a command with a directory's files as environment variables, and restarts
the command after each change. <dir>/db/host becomes DB_HOST.

    $ doozer exec /config sh -c 'echo $DB_HOST; sleep 1000'
    localhost
    10.0.0.7

- /, . and - in a path become _. A value's trailing newline is removed.
- doozer exits when the command does.
- The command keeps its environment while the cluster is unreachable or the
  files are invalid: a zero byte, a duplicate variable, too much data, no files,
  or a failed -check. At startup, invalid files are an error. Later, a failed
  -check is repeated, with pauses that grow from 1 s to a minute.
- -spread staggers the restarts of many instances. Choose a time much longer
  than a restart.
- "doozer watchers" and -wait count a change when the command has started with
  it. They show invalid files and a failed start as a rejection, with the end
  of the output of a failed -check.
- PATH, LD_*, DYLD_* and DOOZER_* are never set from files. Other variables can
  also influence the command, so restrict writes to the directory.
` + savedHelp + `- See also "doozer help commands".
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		x := execution{checkTimeout: time.Minute}
		x.checks.addFlag(fs, "check", "a shell `command` that validates each new environment first")
		fs.Var(subcmd.LimitFlag(&x.checkTimeout), "check-timeout", "-check fails after this `time`")
		x.pace.addSpreadFlag(fs, "restart")
		fs.BoolVar(&x.source.once, "once", false, "never restart the command")
		fs.BoolVar(&x.empty, "empty", false, "run the command even if there are no files")
		x.source.addSavedFlags(fs)
		return x.run
	},
}

// execution runs a command with files as its environment.
type execution struct {
	inv    *subcmd.Invocation
	dir    string
	source fileSource
	empty  bool // -empty: run the command even if there are no files
	live   *render.Files
	env    environment // the environment of the command's current or next run
	// before is the previous environment, or nil. It is the fallback if the command does not start with
	// env.
	before *environment

	checks       checkList
	checkTimeout time.Duration
	pace         pacer
	recheck      time.Duration // the pause before the -check of the current files is repeated; 0 unless it has failed
}

func (x *execution) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	x.inv, x.dir = inv, args[0]
	if err := validate.Path(x.dir, true); err != nil {
		return err
	}

	announce(inv, inv.Command[0])
	x.live = render.FilesBelow(x.dir)
	x.source.accept = x.newAccept()
	x.source.outageOnly = x.source.once && len(x.checks) == 0
	if err := x.source.start(ctx, inv, x.live); err != nil {
		return err
	}
	defer x.live.Close()
	if err := x.checkDir(ctx); err != nil {
		return err
	}
	env, err := x.liveEnviron(ctx)
	if err != nil {
		return err
	}
	x.useEnviron(env)
	for again := true; again; {
		again, err = x.untilChange(ctx)
	}
	if errors.Is(err, context.Canceled) {
		return inv.OrInterrupted(err)
	}
	return err
}

// newAccept returns the function for fileSource.accept. It accepts a state of the files if they make a
// valid environment that passes -check.
func (x *execution) newAccept() func(context.Context, *client.View) error {
	files := render.FilesBelow(x.dir)
	var verdict error
	var hasVerdict, hasPassed bool
	return func(ctx context.Context, v *client.View) error {
		differs := files.TakeView(v)
		_, isCopy := v.Saved()
		if isRetry := !isCopy && errors.As(verdict, new(checkError)); hasVerdict && !differs && !isRetry {
			return verdict
		}
		_, err := x.checkedEnviron(ctx, files)
		if err != nil && hasPassed { // before the first valid state, the mirror reports the error
			x.reportKept(ctx, err)
		}
		verdict = withOutput(err)
		hasVerdict, hasPassed = ctx.Err() == nil, hasPassed || verdict == nil
		return verdict
	}
}

// liveEnviron returns the environment for the current files, if it is valid.
func (x *execution) liveEnviron(ctx context.Context) (environment, error) {
	if x.source.saved.File != "" { // with -saved, the mirror has already run -check
		return x.buildEnviron(ctx, x.live)
	}
	return x.checkedEnviron(ctx, x.live)
}

// checkedEnviron is buildEnviron, and runs each -check with the result.
func (x *execution) checkedEnviron(ctx context.Context, files *render.Files) (environment, error) {
	env, err := x.buildEnviron(ctx, files)
	if err != nil {
		return env, err
	}

	hook := subcmd.Hook{Flag: "-check", Limit: x.checkTimeout}
	err = x.checks.forEach(func(i int) error {
		var output hookOutput
		return output.attachTo(x.inv.RunHook(ctx, hook, func(ctx context.Context) error {
			return x.runCheck(ctx, x.checks[i].value, env, &output)
		}))
	})
	if err != nil {
		return env, checkError{err}
	}
	return env, nil
}

// runCheck runs the command of -check in an environment, and records its output.
func (x *execution) runCheck(ctx context.Context, command string, env environment, output *hookOutput) error {
	cmd := x.inv.NewCommand(ctx, []string{"sh", "-c", command}, env.vars)
	cmd.Stdout, cmd.Stderr = x.inv.Errs, x.inv.Errs // standard output belongs to the command
	cmd.WaitDelay = time.Second                     // do not wait long for leftover processes that keep the output open
	err := output.runRecorded(x.inv.Runner, cmd, func() error { return x.inv.Runner.RunCheck(cmd) })
	switch {
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return nil
	case ctx.Err() != nil:
		return subcmd.InterruptionError(ctx)
	}
	return subcmd.ExitError{Status: max(cmd.ProcessState.ExitCode(), 1), Err: fmt.Errorf("-check failed: %w", err)}
}

// buildEnviron returns the environment for some files, or an error if the command cannot
// have it. Without files it returns an error, since the directory may be wrong, unless -empty was
// given.
func (x *execution) buildEnviron(ctx context.Context, files *render.Files) (environment, error) {
	if files.Len() == 0 && !x.empty {
		return environment{}, fmt.Errorf("there are no files below %s (-empty runs the command anyway): %w",
			x.dir, client.ErrNoEnt)
	}
	env, err := toEnvironment(files, x.dir)
	if err != nil {
		return environment{}, err
	}
	env.state = files.State()
	cmd := x.inv.NewCommand(ctx, x.inv.Command, env.vars)
	if err := checkFits(child.RoomForExec(), env, cmd.Args, cmd.Environ()); err != nil {
		return environment{}, subcmd.ExitError{Status: subcmd.ExitNoRun, Err: err}
	}
	return env, nil
}

// checkDir returns an error if the directory is a file. With -saved it cannot detect that.
func (x *execution) checkDir(ctx context.Context) error {
	if x.live.Len() > 0 {
		return nil
	}
	var rev int64
	var err error
	if x.inv.Client != nil { // with -saved, only the mirror has a client
		_, rev, err = x.inv.Client.Stat(ctx, x.dir)
	}
	switch {
	case err != nil:
		return err
	case rev > 0:
		return fmt.Errorf("%s: %w", x.dir, client.ErrNotDir)
	case x.empty:
		x.inv.Report("there are no files below %s yet", x.dir)
	}
	return nil
}

// useEnviron sets the environment of the next run. It prints which files are left out of it, unless
// it has printed that before.
func (x *execution) useEnviron(env environment) {
	for _, path := range env.left {
		if !slices.Contains(x.env.left, path) {
			x.inv.Report("%s is left out: its variable is reserved (doozer help exec)", path)
		}
	}
	x.env = env
}

// untilChange runs the command until it ends, or until its environment changes. It reports whether
// to run the command again.
func (x *execution) untilChange(ctx context.Context) (again bool, err error) {
	run, stop := context.WithCancel(ctx)
	defer stop()
	changes, started := make(chan environment, 1), make(chan struct{})
	x.inv.Runner.Started = func() { close(started) }
	go func() {
		defer close(changes)
		if !wait.ForChange(run, started, 0) {
			return
		}
		x.env.state.Settle(run, nil)
		if next, err := x.nextEnviron(run); err == nil {
			stop()
			changes <- next
		}
	}()

	err = x.inv.RunGiven(run, x.env.vars)
	ended := run.Err() == nil || ctx.Err() != nil // the command exited by itself, or doozer is exiting
	stop()
	next := <-changes
	failed := x.before != nil && errors.As(err, new(child.StartError))
	switch {
	case ended && !failed:
		return false, err
	case !failed:
		x.before = new(x.env)
	default:
		x.env.state.Settle(ctx, fmt.Errorf("the command does not start: %w", err))
		x.inv.Report("the command does not start, and gets its last environment again: %s", cli.OneLine(err))
		next, x.before = *x.before, nil
	}
	x.useEnviron(next)
	return true, nil
}

// nextEnviron waits until the files make another environment, and then for a random part of -spread. It returns
// the latest valid one, or an error when ctx ends. It confirms the states that leave the environment as it is. With
// -once, it does only that.
func (x *execution) nextEnviron(ctx context.Context) (next environment, _ error) {
	defer x.pace.noteApplied()
	for {
		waiting, cancel := ctx, func() {}
		if x.pace.isWaiting() {
			left := x.pace.timeLeft()
			if left == 0 {
				return next, nil
			}
			waiting, cancel = context.WithTimeout(ctx, left)
		}
		later, err := x.awaitValid(ctx, waiting)
		cancel()

		switch {
		case ctx.Err() != nil:
			return environment{}, ctx.Err()
		case err != nil: // the time is up
		case slices.Equal(later.vars, x.env.vars):
			x.pace.dropChanges()
			later.state.Settle(ctx, nil)
		case !x.source.once:
			next = later
			x.pace.noteChange()
		}
	}
}

// awaitValid waits until the files make a valid environment, after a change or a repeated -check. It prints why
// other states are invalid, or why the mirror has failed. It takes two contexts: waiting ends the wait, and
// is the only cause of an error, and ctx ends a running -check.
func (x *execution) awaitValid(ctx, waiting context.Context) (environment, error) {
	for waiting.Err() == nil {
		paused, err := awaitChangeOrRetry(waiting, x.live, x.recheck)
		if err != nil && waiting.Err() == nil {
			x.reportKept(ctx, err) // with -local, the only connection is lost
			<-waiting.Done()
		}
		if err != nil {
			return environment{}, err
		}
		next, err := x.liveEnviron(ctx)
		if x.recheck = 0; errors.As(err, new(checkError)) {
			x.recheck = x.source.longerPause(paused)
		}
		if err == nil {
			return next, nil
		}
		x.live.State().Settle(ctx, withOutput(err))
		x.reportKept(ctx, err)
	}
	return environment{}, waiting.Err()
}

// reportKept tells the user why a change of the files is not applied to the running command's
// environment.
func (x *execution) reportKept(ctx context.Context, why error) {
	if ctx.Err() == nil {
		x.inv.Report("the command keeps its environment: %s", cli.OneLine(why))
	}
}

// environment has the variables for the files below a directory.
type environment struct {
	vars  []string // NAME=value, in order
	paths []string // paths[i] is the file that vars[i] comes from
	left  []string // the files that were skipped, because their variables are reserved

	state *render.State // the state of the files that make the environment
}

// toEnvironment returns the files below a directory as environment variables.
func toEnvironment(files *render.Files, dir string) (env environment, err error) {
	from := make(map[string]string, files.Len())
	prefix, underscores := subcmd.DirPrefix(dir), strings.NewReplacer("/", "_", ".", "_", "-", "_")
	for _, path := range files.Paths() {
		name := strings.ToUpper(underscores.Replace(path[len(prefix):]))
		value := textfile.TrimEnd(textfile.Text(files.Value(path)))
		switch {
		case isReserved(name):
			env.left = append(env.left, path)
			continue
		case from[name] != "":
			return environment{}, validate.Errorf("%s and %s would both set the variable %s", from[name], path, name)
		case strings.Contains(value, "\x00"):
			return environment{}, validate.Error(path +
				" has a zero byte, which no environment can have. Text has to be in UTF-8")
		}
		from[name] = path
		env.vars = append(env.vars, name+"="+value)
		env.paths = append(env.paths, path)
	}
	return env, nil
}

// isReserved reports whether a variable can change which program runs, or how doozer works.
func isReserved(name string) bool {
	prefix, _, cut := strings.Cut(name, "_")
	return name == "PATH" || cut && slices.Contains([]string{"LD", "DYLD", "DOOZER"}, prefix)
}

const (
	pointerSize = 8
	// childRoom is the number of bytes reserved for variables that a shell or the command adds for its
	// own child processes.
	childRoom = 4096
)

// checkFits returns an error if the kernel would refuse to start a command because of the files in
// its environment. args and vars are everything that the command gets.
func checkFits(room child.ExecRoom, env environment, args, vars []string) error {
	largest := 0
	for i, v := range env.vars {
		if len(v) > len(env.vars[largest]) {
			largest = i
		}
		if len(v)+1 > room.Each {
			name, _, _ := strings.Cut(v, "=")
			return validate.Errorf("%s is too large for a variable: %s with its value has %s, but the limit is %s",
				env.paths[i], name, humanize.Comma(int64(len(v)))+" bytes", humanize.Comma(int64(room.Each-1)))
		}
	}

	size := childRoom
	for _, text := range slices.Concat(args, vars) {
		size += len(text) + 1 + pointerSize
	}

	if size <= room.Total || len(env.vars) == 0 {
		return nil
	}
	return validate.Errorf("the environment is too large: %s with the arguments, and the limit is %s (ulimit -s); the largest file is %s, with %s",
		humanize.IBytes(uint64(size)), humanize.IBytes(uint64(room.Total)), env.paths[largest],
		humanize.IBytes(uint64(len(env.vars[largest]))))
}
