package files

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/editcheck"
)

// lifetimeChoice has the flags by which a write says what becomes of the file's TTL or session.
type lifetimeChoice struct {
	isPersistent bool // -persistent
	keepsSession bool // -keep-session
}

func (c *lifetimeChoice) addFlags(flags *flag.FlagSet) {
	flags.BoolVar(&c.isPersistent, "persistent", false, "remove the file's TTL, or detach it from its session")
	flags.BoolVar(&c.keepsSession, "keep-session", false, "write a file of another program's session, whose end deletes it")
}

// checkLasts returns an error if a TTL or a session would delete the new value of a file, and no flag has asked
// for that. A command may write the files of the sessions that it runs in. ttlFlag is the flag that keeps a TTL,
// and keepsTTL says whether it was given.
func (c *lifetimeChoice) checkLasts(ctx context.Context, inv *subcmd.Invocation, path, ttlFlag string, keepsTTL bool) error {
	switch {
	case c.isPersistent && keepsTTL:
		return cli.Usagef("%s and -persistent do not go together", ttlFlag)
	case c.isPersistent && c.keepsSession:
		return subcmd.UsageError("-keep-session and -persistent do not go together")
	case c.isPersistent, ctl.Contains(path): // a repair of /ctl must not depend on a read
		return nil
	}
	link, err := inv.StoredValue(ctx, ctl.Links+path)
	expiry := editcheck.Expiry(path, link)
	if err != nil || expiry == "" {
		return err
	}

	keepFlag, isMeant := ttlFlag, keepsTTL
	if session := ctl.SessionOfLink(string(link)); session != "" {
		keepFlag, isMeant = "-keep-session", c.keepsSession || slices.Contains(subcmd.OwnSessions(), session)
	}
	if isMeant {
		return nil
	}
	return cli.Usagef("nothing was written: %s %s: %s keeps the file temporary, and -persistent makes it last",
		path, expiry, keepFlag)
}

// valueWrite has the flags of put, set and add.
type valueWrite struct {
	lifetimeChoice
	ttl   time.Duration // -ttl, or 0 if it was not given
	texts subcmd.TextCheck
}

func newValueWrite(flags *flag.FlagSet) *valueWrite {
	w := new(valueWrite)
	w.texts.AddFlags(flags)
	return w
}

// addLifetimeFlags adds -ttl, -persistent and -keep-session.
func (w *valueWrite) addLifetimeFlags(flags *flag.FlagSet) {
	flags.Var(subcmd.LimitFlag(&w.ttl), "ttl", "the TTL: delete the file after this `time` without a write, as in 90 or 10m")
	w.addFlags(flags)
}

func (w *valueWrite) put(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	if strings.HasPrefix(args[0], ctl.Quotas+"/") && w.ttl == 0 && !w.isPersistent {
		// A script sets its quotas at each run. If the read fails, the write reports the cause.
		if limit, rev, err := inv.Client.Get(ctx, args[0]); err == nil && rev > 0 && string(limit) == args[1] {
			noteUnchanged(inv, args[0])
			return inv.PrintRev(args[0], rev)
		}
	}
	if args[1] == "-" && !endsWithPlainDash(inv.Line) {
		return w.setFromStdin(ctx, inv, args[0], client.Clobber)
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
	return w.checkAndWrite(ctx, inv, path, rev, body)
}

// checkAndWrite validates a value, and then writes it.
func (w *valueWrite) checkAndWrite(
	ctx context.Context, inv *subcmd.Invocation, path string, rev int64, value []byte,
) error {
	switch {
	case w.ttl > 0 && w.isPersistent:
		return subcmd.UsageError("-ttl and -persistent do not go together")
	case w.ttl > 0 && w.keepsSession:
		return subcmd.UsageError("-ttl and -keep-session do not go together")
	}
	err := w.checkValue(ctx, inv, path, value, rev != client.Missing && !inv.Force)
	if errors.As(err, new(validate.Error)) {
		return fmt.Errorf("nothing was written: %w", err)
	}
	if err == nil && rev != client.Missing && w.ttl == 0 { // -ttl replaces a TTL or a session
		err = w.checkLasts(ctx, inv, path, "-ttl", false)
	}
	if err != nil {
		return err
	}
	return w.write(ctx, inv, path, rev, value)
}

// checkValue returns a validate.Error for an empty or broken value that the flags refuse. If guardsStored is
// true, it also does if that value would replace a good one.
func (w *valueWrite) checkValue(
	ctx context.Context, inv *subcmd.Invocation, path string, value []byte, guardsStored bool,
) error {
	switch {
	case !editcheck.IsBlank(value):
	case w.texts.Strict || w.texts.StrictAll:
		return validate.Error("the value is empty")
	case guardsStored:
		if stored, err := inv.StoredValue(ctx, path); err != nil {
			return err
		} else if !editcheck.IsBlank(stored) {
			return validate.Errorf("%s has a value, and the new one is empty (-f empties the file)", path)
		}
	}
	if guardsStored {
		w.texts.ForceFlag = "-f"
	}
	return w.texts.Check(ctx, inv, subcmd.Text{Path: path, Value: value})
}

// write writes a file without any check of the value, and prints the new revision.
func (w *valueWrite) write(ctx context.Context, inv *subcmd.Invocation, path string, rev int64, value []byte) (err error) {
	begun := time.Now()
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
	noteWrite(inv, path, value, rev, begun)
	return inv.PrintRev(path, rev)
}

// noteWrite describes, for -wait, a write that was sent at the time begun, and has got the revision rev.
func noteWrite(inv *subcmd.Invocation, path string, value []byte, rev int64, begun time.Time) {
	c := &inv.Change
	c.Paths, c.Rev, c.Begun, c.Undo = []string{path}, rev, begun, fmt.Sprintf("-change %d %s", rev, path)
	c.IsRepeat = func(ctx context.Context) bool {
		old, oldRev, err := inv.Client.Get(ctx, path, client.Past(rev-1))
		return err == nil && oldRev > 0 && bytes.Equal(old, value)
	}
}

// noteUnchanged makes -wait wait for the present state of a file.
func noteUnchanged(inv *subcmd.Invocation, path string) {
	inv.Change.Paths, inv.Change.Begun = []string{path}, time.Now()
}
