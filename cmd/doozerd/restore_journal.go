package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// -restore-journal begins a restored cluster that no client or node can reach, and ends it when its
// journal has the tree. The next ordinary start recovers that cluster, with the nodes in -peers as its
// members. No setting changes, and a crash at any moment is one that recoveries already handle.

// These errors end the node that restores a journal.
var (
	errRestored = errors.New("the restore is complete: the journal has saved the restored tree")
	errUnsaved  = errors.New("the journal cannot be written")
)

// unsavedTimeout is how long a restore goes on while its journal fails. An ordinary node would wait for
// a repair, but -restore-journal has to exit.
const unsavedTimeout = 5 * time.Second

// restoreJournal writes the tree of a snapshot, or of a backup directory, to the empty journal of a node
// that does not run.
func restoreJournal(ctx context.Context, opt *options, stdout, stderr io.Writer) error {
	dir := opt.peer.Recover
	if err := opt.checkJournalAtRest(ctx); err != nil {
		return err
	}

	snapshot, done, err := openSavedTree(ctx, opt, stderr)
	if err != nil {
		return err
	}
	alone, err := opt.forRestoreAlone(snapshot)
	if err == nil {
		err = becomeOwnerOf(dir)
	}
	if err == nil {
		err = checkWriter(dir, "")
	}
	if err == nil {
		log := redact.NewLog(stderr, alone.logFormat, alone.level)
		err = runNode(ctx, alone, slog.New(withoutUsersWarning{log.Handler()}))
	}

	switch failed := done(); {
	case errors.Is(err, errRestored):
	case errors.Is(err, errUnsaved):
		return fmt.Errorf("%w. Move the files in %s away before you try again", err, dir)
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted: move the files in %s away before you try again", dir)
	default:
		return cmp.Or(failed, err)
	}
	if opt.backupArgs() == nil { // otherwise doozer-backup has already printed this summary
		fmt.Fprint(stderr, alone.restored)
	}
	_, err = fmt.Fprintf(stdout, "The journal in %s has the restored tree. Start this node as usual, "+
		"and the others with empty journals.\n", dir)
	if len(opt.peer.Attach) > 0 && !opt.restoreAlone {
		fmt.Fprintln(stderr, "The cluster begins when a quorum of the nodes in -peers runs. They may be restored from the same files, too.")
		fmt.Fprintln(stderr, "If the cluster still serves, keep the other journals: empty this data directory again, and the node copies the tree.")
	}
	return err
}

// checkJournalAtRest returns an error unless the node has a data directory that no program uses.
func (opt *options) checkJournalAtRest(ctx context.Context) error {
	switch dir := opt.peer.Recover; {
	case dir == "":
		return errors.New("the node has no journal: give its settings with -config, or its data directory with -data-dir")
	case doozerdListens(ctx, opt.peer.Addr, opt.tls):
		return fmt.Errorf("a node runs at %s: stop it first", opt.peer.Addr)
	case journal.InUse(dir):
		return fmt.Errorf("a program writes the journal in %s: stop it first, such as the service doozer-journal", dir)
	}
	return nil
}

// withoutUsersWarning is a log handler that drops the node's warning about restored users, because
// -restore-journal prints that warning in its summary.
type withoutUsersWarning struct{ slog.Handler }

func (h withoutUsersWarning) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == ctl.OldUsersWarning {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h withoutUsersWarning) WithAttrs(attrs []slog.Attr) slog.Handler {
	return withoutUsersWarning{h.Handler.WithAttrs(attrs)}
}

// forRestoreAlone returns the options for the temporary node of -restore-journal, which no client or
// other node can use. It keeps the settings that become a part of the cluster, such as its name and its
// number of members.
func (opt *options) forRestoreAlone(snapshot *os.File) (*options, error) {
	alone := &options{
		peer: opt.peer, restore: opt.restoreJournal, snapshot: snapshot, restored: new(restoredTree),
		given: map[string]bool{"cluster-name": true}, level: max(opt.level, slog.LevelWarn), logFormat: opt.logFormat,
		restoreAbove: opt.restoreAbove,
	}
	alone.restoreAlone = opt.restoreAlone
	maps.Copy(alone.given, opt.given)
	cfg := &alone.peer
	cfg.Addr, cfg.Advertise, cfg.Attach, cfg.Drain, cfg.ClientKeys = "127.0.0.1:0", "", nil, 0, false
	var err error
	cfg.Secrets, err = access.New(rand.Text(), rand.Text())
	return alone, err
}

// becomeOwnerOf switches a process that runs as root to the user and group that own dir, so that the
// node's user can read the files written there.
func becomeOwnerOf(dir string) error {
	var owner syscall.Stat_t
	if os.Getuid() != 0 || syscall.Stat(dir, &owner) != nil || owner.Uid == 0 {
		return nil
	}
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(int(owner.Gid)), syscall.Setuid(int(owner.Uid))); err != nil {
		return fmt.Errorf("cannot switch to the user that owns %s: %w", dir, err)
	}
	return nil
}

// endWhenSaved ends the node when its journal has its tree.
func (d *daemon) endWhenSaved(ctx context.Context, node statusSource) {
	for wait.Sleep(ctx, readyPollInterval) {
		if s, err := node.Status(ctx); err == nil && status.WhyUnsaved(s.Recovery) == "" {
			d.end(errRestored)
		}
	}
}

// endIfUnsaved ends the node when its journal has failed for unsavedTimeout.
func (d *daemon) endIfUnsaved(ctx context.Context) {
	for worked := time.Now(); wait.Sleep(ctx, readyPollInterval); {
		if why := d.journal.WriteFailure(); why == "" {
			worked = time.Now()
		} else if time.Since(worked) >= unsavedTimeout {
			d.end(fmt.Errorf("%w: %s", errUnsaved, why))
		}
	}
}

// restoredTree counts what a node has read from a snapshot.
type restoredTree struct {
	head        *journal.Head
	files, size int
	settings    cli.RestoredCounts
}

// count yields the files of a snapshot, and counts them.
func (r *restoredTree) count(s *journal.SnapshotReader) iter.Seq2[store.File, error] {
	r.head = s.Head
	return func(yield func(store.File, error) bool) {
		for f, err := range s.Files() {
			if r.settings.AddFile(f.Path, f.Value); !ctl.Contains(f.Path) {
				r.files, r.size = r.files+1, r.size+len(f.Value)
			}
			if !yield(f, err) {
				return
			}
		}
	}
}

// String returns the lines that "doozer-backup restore" prints for the same tree.
func (r *restoredTree) String() string {
	lines := cli.RestoredSettings(r.settings)
	if r.settings.Users > 0 {
		lines = append(lines, "warning: "+ctl.OldUsersWarning)
	}
	return fmt.Sprintf("revision %d of %s: %s, %d bytes\n%s\n", r.head.Rev,
		time.Unix(0, r.head.ChangeTime()).UTC().Format(time.RFC3339), cli.Plural(r.files, "file", "files"), r.size,
		strings.Join(lines, "\n"))
}
