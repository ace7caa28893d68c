package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/services"
	"github.com/ha/doozer/internal/sys/wait"
)

// DrainVerb is "doozer drain". internal/services/drain.go explains how a mark reaches its server.
var DrainVerb = subcmd.Verb{
	Name: "drain", Args: "<instance>", Min: 1, Max: 1, Durable: true,
	Force: "also drain the last instance of a service, without a question",
	Brief: "take an instance of a service out of rotation",
	Help: `Unlists an instance while its server keeps running, and exits when the server
has confirmed that. The argument is the registered path, or web/a for
/services/web/a. "doozer undrain" puts the instance back.

    $ doozer drain -m 'new disk' -ttl 2h web/a
    /services/web/a is drained

- The mark, /ctl/drained/<path>, outlasts restarts of the server, and can be set
  before the server registers. A second drain replaces its reason and TTL.
- It needs permission to write the instance's path.
- It asks before it drains the last listed instance. A script needs -f.
- Exit status 124: the server has not reacted within 15 s, or within -t. Its
  doozer or library may be of an older release. The mark stays.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var d drain
		fs.Var(subcmd.LimitFlag(&d.ttl), "ttl", "the TTL: put the instance back after this `time`, as in 90 or 2h")
		return d.run
	},
}

// UndrainVerb is "doozer undrain".
var UndrainVerb = subcmd.Verb{
	Name: "undrain", Args: "<instance>", Min: 1, Max: 1, Durable: true,
	Brief: "put a drained instance back into rotation",
	Help: `Deletes the mark of "doozer drain", and exits when the server has noticed that.
An unhealthy instance is listed only when its check succeeds.

    $ doozer undrain web/a
    /services/web/a is listed

- Exit status 22: there is neither such an instance nor a mark.
- Exit status 124: the server has not reacted within 15 s, or within -t.
`,
	Run: undrain,
}

// The pause between two looks at an instance doubles from the first time to the second.
const (
	firstLookPause   = 10 * time.Millisecond
	longestLookPause = 160 * time.Millisecond
)

// drain is one run of "doozer drain".
type drain struct {
	file        string
	ttl         time.Duration
	isConfirmed bool // the instance may be the last one
}

func (d *drain) run(ctx context.Context, inv *subcmd.Invocation, args []string) (err error) {
	if d.file, err = instancePath(ctx, inv, args[0]); err != nil {
		return err
	}
	if err := ctl.CheckLifetime(d.ttl); d.ttl != 0 && err != nil {
		return subcmd.UsageError("-ttl: " + err.Error())
	}
	d.isConfirmed = inv.Force
	err = changeMark(ctx, inv, d.file, func(in instance, txn *client.Txn) error { return d.addSteps(ctx, inv, in, txn) })
	if err != nil {
		return err
	}

	in, err := awaitServer(ctx, inv, d.file, func(in instance) bool {
		return in.confirmsMark() || !in.isRegistered() || !in.mark.exists()
	})
	switch {
	case errors.Is(err, errNoReaction):
		state := "is still listed"
		if !in.listed.exists() {
			state = "would be listed again once it is healthy"
		}
		return fmt.Errorf("%s %s: %w. The mark stays until: doozer undrain %[1]s", d.file, state, err)
	case err != nil:
		return err
	case !in.mark.exists():
		return subcmd.Mismatchf("%s is not drained: its mark has expired, or was deleted meanwhile", d.file)
	case !in.isRegistered():
		inv.Warn("no server is registered as %s; the mark applies when one registers", d.file)
	}
	return inv.Printf("%s is drained\n", d.file)
}

// addSteps adds the steps that set the mark, unless the instance should not be drained.
func (d *drain) addSteps(ctx context.Context, inv *subcmd.Invocation, in instance, txn *client.Txn) error {
	switch {
	case in.listed.exists() && in.listed.session() == "":
		return subcmd.UsageError(d.file + " is a plain file, which no server keeps: to unlist it, use doozer rm")
	case in.listed.isPlace():
		return subcmd.UsageError(d.file + " is a place in a lock or an election, not a registration")
	case !in.isRegistered() && path.Dir(d.file) == services.DefaultDir:
		return notInstanceError(d.file)
	case in.listed.exists() && !d.isConfirmed:
		if err := d.keepOneListed(ctx, inv, txn); err != nil {
			return err
		}
	}

	mark := ctl.Drained + d.file
	txn.Set(mark, client.Clobber, []byte(inv.Reason()))
	if d.ttl > 0 {
		txn.Set(ctl.Links+mark, client.Clobber, ctl.FormatLifetime(d.ttl))
	} else {
		txn.Del(ctl.Links+mark, client.Clobber)
	}
	return nil
}

// keepOneListed lets a transaction require that another instance stays listed, so that concurrent
// drains cannot empty a service. If there is none, it asks.
func (d *drain) keepOneListed(ctx context.Context, inv *subcmd.Invocation, txn *client.Txn) error {
	dir := path.Dir(d.file)
	all, err := readInstances(ctx, inv, subcmd.DirPrefix(dir)+"*")
	if err != nil {
		return err
	}
	needsAddress := all[d.file].listed.hasAddress() // DNS and templates skip other values
	for file, other := range all {
		isUsable := other.listed.exists() && (!needsAddress || other.listed.hasAddress())
		if file != d.file && isUsable && !other.mark.exists() {
			txn.Check(file, client.Clobber).Check(ctl.Drained+file, client.Missing)
			return nil
		}
	}

	isLast := fmt.Sprintf("%s is the last instance in rotation that you can see in %s", path.Base(d.file), dir)
	if !cli.IsTerminal(inv.In) {
		return subcmd.UsageError(isLast + ": -f drains it anyway")
	}
	err = inv.Confirm(ctx, isLast+". Drain it?", "nothing was drained")
	d.isConfirmed = err == nil
	return err
}

func undrain(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	file, err := instancePath(ctx, inv, args[0])
	if err != nil {
		return err
	}
	err = changeMark(ctx, inv, file, func(in instance, txn *client.Txn) error {
		if in.mark.exists() {
			txn.Del(in.mark.Path, client.Clobber)
		} else if !in.isRegistered() {
			return subcmd.ErrorLike(client.ErrNoEnt, "%s is neither registered nor drained", file)
		}
		return nil
	})
	if err != nil {
		return err
	}

	in, err := awaitServer(ctx, inv, file, func(in instance) bool { return !in.confirmsMark() || in.mark.exists() })
	switch {
	case errors.Is(err, errNoReaction):
		return fmt.Errorf("%s has no mark, but is still unlisted: %w", file, err)
	case err != nil:
		return err
	case in.mark.exists():
		return subcmd.Mismatchf("%s was drained again meanwhile", file)
	case in.listed.exists():
		return inv.Printf("%s is listed\n", file)
	case in.unlisted.exists():
		return inv.Printf("%s is not drained, but unhealthy: %s\n", file, cli.PrintableValue(string(in.unlisted.Value)))
	}
	return inv.Printf("%s is not drained, and no server is registered\n", file)
}

// instancePath is servicePath, and refuses a directory of instances.
func instancePath(ctx context.Context, inv *subcmd.Invocation, arg string) (string, error) {
	file, err := servicePath(arg)
	if err != nil {
		return "", err
	}
	for _, top := range []string{"", ctl.Unhealthy, ctl.Drained} {
		switch _, rev, err := inv.Client.Stat(ctx, top+file); {
		case top == ctl.Drained && errors.Is(err, client.ErrPermission):
			return "", errMarksHidden
		case err != nil:
			return "", err
		case rev == client.Dir || file == services.DefaultDir:
			return "", notInstanceError(file)
		}
	}
	return file, nil
}

func notInstanceError(dir string) error {
	return subcmd.ErrorLike(client.ErrIsDir, "%s is no instance; to list its instances: doozer services %[1]s", dir)
}

// changeMark commits the steps that plan adds for the present state of an instance, if any. The
// transaction also writes the registration's file again, which wakes its server.
func changeMark(
	ctx context.Context, inv *subcmd.Invocation, file string, plan func(instance, *client.Txn) error,
) error {
	for range subcmd.Attempts {
		all, err := readInstances(ctx, inv, file)
		if err != nil {
			return err
		}
		in, txn := all[file], new(client.Txn)
		if err := plan(in, txn); err != nil || txn.Len() == 0 {
			return err
		}

		txn.Check(file, in.listed.Rev).Check(ctl.Unhealthy+file, in.unlisted.Rev)
		for _, f := range []linkedFile{in.listed, in.unlisted} {
			if f.session() != "" && !f.isPlace() {
				txn.SetWithNote(f.Path, f.Rev, f.Value, client.Note(f.Fields))
			}
		}
		if _, err = inv.Writer().Commit(ctx, txn); !errors.Is(err, client.ErrRevMismatch) {
			return err
		}
	}
	return subcmd.Mismatchf("%s or its service changes too often: nothing was written", file)
}

var errNoReaction error = subcmd.ExitError{Status: subcmd.ExitLate, Err: errors.New(
	"its server has not reacted. It may be stalled, be no registration, or use a library, doozer or node up to 1.6.0")}

// awaitServer waits until an instance has a wanted state, and returns the latest one. It polls, so
// it also works at a node that has no room for a watch.
func awaitServer(
	ctx context.Context, inv *subcmd.Invocation, file string, isWanted func(instance) bool,
) (instance, error) {
	note := time.AfterFunc(inv.Timeouts.Away, func() { inv.Report("waiting for the server of %s", file) })
	defer note.Stop()

	var latest map[string]instance
	end := time.Now().Add(inv.Timeouts.Drain)
	for pause := firstLookPause; inv.Limit > 0 || time.Now().Before(end); pause = min(2*pause, longestLookPause) {
		wait.Sleep(ctx, pause)
		all, err := readInstances(ctx, inv, file)
		if err != nil && ctx.Err() != nil && latest != nil {
			break
		}
		if err != nil {
			return instance{}, fmt.Errorf("the mark was changed, but the state of the server is unknown: %w", err)
		}
		if latest = all; isWanted(all[file]) {
			return all[file], nil
		}
	}
	return latest[file], errNoReaction
}
