package coordination

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/render"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/wait"
)

// fileSource gets the files of template and exec: from the cluster, or from a saved copy.
type fileSource struct {
	inv   *subcmd.Invocation
	once  bool             // the verb follows no changes, and does not wait for the cluster
	saved client.SavedCopy // its File is empty without -saved

	// accept validates a state of the files. With -saved, the mirror shows and saves only the states for
	// which accept returns nil.
	accept func(context.Context, *client.View) error
	// outageOnly restricts the saved copy to outages. The copy is then not used when accept has rejected
	// the cluster's current files.
	outageOnly bool

	onDemand bool // the template selects the files, so a path without wildcards is one file
	// latest is the mirror of the files that the template has selected so far, or nil. Each new one replaces it.
	latest *client.Mirror
}

// roomPause is the time between two attempts to get a watch at nodes that are full or too old.
const roomPause = time.Second

// standardOutput is the argument that stands for standard output in place of a file.
const standardOutput = "-"

// maxRetryPause is the longest pause before a failed step is repeated.
const maxRetryPause = time.Minute

// checkError is the error of a -check.
type checkError struct{ error }

func (e checkError) Unwrap() error { return e.error }

// longerPause returns the pause before the next attempt of a failed step. last is the pause before the failed
// attempt, or 0 if that was the first one.
func (s *fileSource) longerPause(last time.Duration) time.Duration {
	return max(s.inv.Timeouts.Retry, min(2*last, maxRetryPause))
}

// awaitChangeOrRetry is files.Next, but also returns after a pause, unless that is 0. It returns the pause if
// that has passed, and 0 after a change.
func awaitChangeOrRetry(ctx context.Context, files *render.Files, pause time.Duration) (time.Duration, error) {
	if pause == 0 {
		return 0, files.Next(ctx)
	}
	limited, cancel := context.WithTimeout(ctx, pause)
	defer cancel()
	err := files.Next(limited)
	if errors.Is(err, context.DeadlineExceeded) && limited.Err() != nil && ctx.Err() == nil {
		return pause, nil
	}
	return 0, err
}

const savedHelp = `- -saved keeps the last valid files on disk, so that doozer can start while the
  cluster is down. For invalid files, see
  "doozer help doc/client-reference.md#check-before-use".
`

// addSavedFlags adds the flags for a saved copy.
func (s *fileSource) addSavedFlags(fs *flag.FlagSet) {
	fs.Func("saved", "keep a copy in this `file`, to start while the cluster is down", func(name string) error {
		if s.saved.File = name; name == "" {
			return errors.New("the file name is empty")
		} else if name == standardOutput {
			return errors.New("the copy has to be a file, since doozer reads it again")
		}
		return nil
	})
	fs.Var(subcmd.LimitFlag(&s.saved.Wait), "saved-wait",
		fmt.Sprintf("use the copy of -saved after this `time` (default: %v)", client.DefaultSavedWait))
}

// announce makes the verb's mirrors confirm only the states that it settles. "doozer watchers" lists them under
// the verb and the base name of its subject, which is a file or a command.
func announce(inv *subcmd.Invocation, subject string) {
	inv.Config.ManualConfirm = true
	inv.Config.Program = "doozer " + inv.Verb.Name + " " + filepath.Base(subject)
}

// start connects, and loads the files.
func (s *fileSource) start(ctx context.Context, inv *subcmd.Invocation, files *render.Files) error {
	s.inv = inv
	switch {
	case s.saved.File == "" && s.saved.Wait != 0:
		return subcmd.UsageError("-saved-wait needs -saved")
	case s.saved.File == "":
		if err := inv.Connect(ctx, !s.once); err != nil {
			return err
		}
	}
	return s.load(ctx, files)
}

// load loads the files. Unless s.once is set, it waits while there is no quorum, or while the nodes are
// too full or too old to accept the watch.
func (s *fileSource) load(ctx context.Context, files *render.Files) error {
	s.onDemand = files.LoadsOnDemand()
	switch {
	case s.saved.File != "":
		return files.Load(ctx, s.mirror)
	case s.once:
		return files.ReadOnce(ctx, s.inv.Client)
	}

	for first := true; ; first = false {
		err := s.inv.UntilQuorum(ctx, func() error { return files.Load(ctx, s.mirror) })
		if !errors.Is(err, client.ErrFull) && !errors.Is(err, client.ErrOldNodes) {
			return err
		}
		if first {
			s.inv.Report("%s; waiting", cli.OneLine(err))
		}
		if !wait.Sleep(ctx, roomPause) {
			return s.inv.OrInterrupted(fmt.Errorf("%v: %w", err, ctx.Err()))
		}
	}
}

// checkAccess asks the cluster whether files that the template did not find are hidden from the user.
// With -saved, only the mirror has a connection, so it opens a temporary one.
func (s *fileSource) checkAccess(ctx context.Context, files *render.Files) error {
	if !files.NeedsAccessCheck() {
		return nil
	}
	inv := s.inv
	if inv.Client == nil {
		defer func() {
			inv.HangUp()
			inv.Client = nil
		}()
		if err := inv.Connect(ctx, !s.once); err != nil {
			return err
		}
	}

	search := func(ctx context.Context, q client.Search) (*client.Page, error) {
		return inv.Client.OneFile().Search(ctx, q)
	}
	if s.once {
		return files.CheckAccess(ctx, search)
	}
	return inv.UntilQuorum(ctx, func() error { return files.CheckAccess(ctx, search) })
}

// mirror opens a mirror of glob. With -saved, the mirror keeps a copy on the local disk, and has a
// connection of its own.
func (s *fileSource) mirror(ctx context.Context, glob string) (*client.Mirror, error) {
	inv := s.inv
	switch {
	case s.saved.File == "" && s.onDemand:
		m, err := inv.Client.OneFile().InPlaceOf(s.latest).Mirror(ctx, glob)
		s.latest = cmp.Or(m, s.latest)
		return m, err
	case s.saved.File == "":
		return inv.Client.Mirror(ctx, glob)
	}

	cfg := inv.ClientConfig(!s.once)
	cfg.Patient, cfg.Log = !s.once, inv.NewReachLog()
	if err := subcmd.CheckAddress(cfg, inv.Addr); err != nil {
		return nil, err
	}
	var verdict error       // the latest result of s.accept; the mirror never runs two checks at once
	var isOfCopy bool       // verdict is about the saved copy, not the cluster's files
	var failedRev int64     // the revision of the latest files whose -check has failed
	var pause time.Duration // the pause before that -check is repeated
	check := func(ctx context.Context, v *client.View) (struct{}, error) {
		_, isCopy := v.Saved()
		if !s.outageOnly || !isCopy || verdict == nil {
			verdict, isOfCopy = s.accept(ctx, v), isCopy
		}
		if isCopy || s.once || !errors.As(verdict, new(checkError)) {
			return struct{}{}, verdict
		}
		if v.Rev() != failedRev {
			failedRev, pause = v.Rev(), 0
		}
		pause = s.longerPause(pause)
		return struct{}{}, wait.RetryError{Err: verdict, After: pause}
	}
	m, err := client.NewSavedCheckedMirror(ctx, cfg, inv.Addr, glob, s.saved, check)
	if err != nil { // the mirror has stopped, so verdict no longer changes
		switch {
		case !s.outageOnly || verdict == nil:
		case !isOfCopy:
			err = verdict
		// Keep the text of err, which explains both the outage and why the saved copy was rejected.
		case !errors.Is(err, client.ErrPermission):
			err = subcmd.ExitError{Status: subcmd.ExitStatus(verdict), Err: err}
		}
		return nil, inv.OrInterrupted(err)
	}
	return m.Mirror, nil
}
