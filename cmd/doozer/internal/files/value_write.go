package files

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
)

const persistentHelp = "remove the file's TTL, or detach it from its session"

// checkNoTTL returns an error if a file has a TTL. A plain write keeps the TTL, so a value that is meant
// to last would be deleted. keepFlag is the flag that keeps the file temporary.
func checkNoTTL(ctx context.Context, inv *subcmd.Invocation, path, keepFlag string) error {
	if ctl.Contains(path) { // a repair of /ctl must not depend on a read
		return nil
	}
	_, ttl, err := inv.Client.TimeLeft(ctx, path)
	if err != nil && !subcmd.HasNoValue(err) {
		return err
	}
	if ttl > 0 {
		return cli.Usagef("nothing was written: %s has a TTL of %v, which would delete the new value: "+
			"%s keeps the file temporary, and -persistent makes it last", path, ttl, keepFlag)
	}
	return nil
}

// valueWrite has the flags of put, set and add.
type valueWrite struct {
	ttl          time.Duration // -ttl, or 0 if it was not given
	isPersistent bool          // -persistent
	texts        subcmd.TextCheck
}

func newValueWrite(flags *flag.FlagSet) *valueWrite {
	w := new(valueWrite)
	w.texts.AddFlags(flags)
	return w
}

// addLifetimeFlags adds -ttl and -persistent.
func (w *valueWrite) addLifetimeFlags(flags *flag.FlagSet) {
	flags.Var(subcmd.LimitFlag(&w.ttl), "ttl", "the TTL: delete the file after this `time` without a write, as in 90 or 10m")
	flags.BoolVar(&w.isPersistent, "persistent", false, persistentHelp)
}

func (w *valueWrite) put(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	if strings.HasPrefix(args[0], ctl.Quotas+"/") && w.ttl == 0 && !w.isPersistent {
		// A script sets its quotas at each run. If the read fails, the write reports the cause.
		if limit, rev, err := inv.Client.Get(ctx, args[0]); err == nil && rev > 0 && string(limit) == args[1] {
			return inv.PrintRev(args[0], rev)
		}
	}
	if args[1] == "-" && !endsWithPlainDash(inv.Line) {
		return w.setFromStdin(ctx, inv, args[0], client.Clobber)
	}
	if !w.refusesBlank() && !inv.Force {
		inv.WarnOfNoValue(args[1])
	}
	return w.checkAndWrite(ctx, inv, args[0], client.Clobber, []byte(args[1]))
}

// endsWithPlainDash reports whether a command line ends with "-- -", where the dash is a value, and
// not standard input.
func endsWithPlainDash(line []string) bool {
	return len(line) >= 2 && line[len(line)-2] == "--" && line[len(line)-1] == "-"
}

// setFromStdin reads a value from standard input, validates it, and writes it to path.
func (w *valueWrite) setFromStdin(ctx context.Context, inv *subcmd.Invocation, path string, rev int64) error {
	body, err := inv.ReadBody(ctx)
	if err != nil {
		return err
	}
	if isBlank(body) && rev != client.Missing && !inv.Force && !w.refusesBlank() && !isDevice(inv.In) {
		stored, _, err := inv.Client.Get(ctx, path)
		if err != nil && !subcmd.HasNoValue(err) {
			return err
		}
		if !isBlank(stored) {
			return validate.Errorf("nothing was written: standard input is empty, and %s has a value: "+
				"has the command before failed? (-f empties the file)", path)
		}
	}
	return w.checkAndWrite(ctx, inv, path, rev, body)
}

// isDevice reports whether input is the null device or a terminal, so that it is not the output of a
// command that may have failed.
func isDevice(in io.Reader) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&fs.ModeCharDevice != 0
}

// checkAndWrite validates a value, and then writes it.
func (w *valueWrite) checkAndWrite(
	ctx context.Context, inv *subcmd.Invocation, path string, rev int64, value []byte,
) error {
	if w.ttl > 0 && w.isPersistent {
		return subcmd.UsageError("-ttl and -persistent do not go together")
	}
	if w.refusesBlank() && isBlank(value) { // a separate check, since a blank value is valid YAML
		return validate.Error("nothing was written: the value is empty")
	}
	// A blank value that has come this far is meant.
	if rev != client.Missing && !inv.Force && !isBlank(value) {
		w.texts.ForceFlag = "-f"
	}
	err := w.texts.Check(ctx, inv, subcmd.Text{Path: path, Value: value})
	if errors.As(err, new(validate.Error)) {
		return fmt.Errorf("nothing was written: %w", err)
	}
	if err == nil && rev != client.Missing && w.ttl == 0 && !w.isPersistent {
		err = checkNoTTL(ctx, inv, path, "-ttl")
	}
	if err != nil {
		return err
	}
	return w.write(ctx, inv, path, rev, value)
}

func (w *valueWrite) refusesBlank() bool { return w.texts.Strict || w.texts.StrictAll }

func isBlank(value []byte) bool { return len(bytes.TrimSpace(value)) == 0 }

// write writes a file without any check of the value, and prints the new revision.
func (w *valueWrite) write(ctx context.Context, inv *subcmd.Invocation, path string, rev int64, value []byte) (err error) {
	switch {
	case w.ttl > 0:
		rev, err = inv.Writer().SetFor(ctx, path, rev, value, w.ttl)
	case w.isPersistent:
		rev, err = inv.Writer().Commit(ctx, new(client.Txn).SetPersistent(path, rev, value))
	default:
		rev, err = inv.Writer().Set(ctx, path, rev, value)
	}
	if err != nil {
		return err
	}
	return inv.PrintRev(path, rev)
}
