package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"syscall"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/redact"
	"github.com/ha/doozer/proto/access"
)

// -restore-journal begins a restored cluster that no client or node can reach, and ends it when its
// journal has the tree. That cluster has one member, and free slots for the others. So the next
// ordinary start recovers it from this journal alone, and the other nodes join it. No setting
// changes, and a crash at any moment is one that recoveries already handle.

// errRestored ends the node whose journal has the restored tree.
var errRestored = errors.New("the journal has the restored tree")

// restoreJournal writes the tree of a snapshot, or of a backup's folder, to the empty journal of a
// node that does not run.
func restoreJournal(ctx context.Context, opt *options, stdout, stderr io.Writer) error {
	dir := opt.peer.Recover
	switch {
	case dir == "":
		return errors.New("the node has no journal: give its settings with -config, or its folder with -recover")
	case doozerdListens(ctx, opt.peer.Addr, opt.tls):
		return fmt.Errorf("a node runs at %s: stop it first", opt.peer.Addr)
	}

	snapshot, done, err := openSavedTree(ctx, opt.restoreJournal, stderr)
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
		err = runNode(ctx, alone, redact.NewLog(stderr, alone.logFormat, alone.level))
	}

	switch failed := done(); {
	case errors.Is(err, errRestored):
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted: empty %s before you try again", dir)
	default:
		return cmp.Or(failed, err)
	}
	_, err = fmt.Fprintf(stdout, "The journal in %s has the restored tree. Start this node as usual, "+
		"and the others with empty journals.\n", dir)
	return err
}

// forRestoreAlone returns the options of a node that restores a snapshot out of everyone's reach.
// It keeps the settings that become a part of the cluster, such as its name and its slots.
func (opt *options) forRestoreAlone(snapshot *os.File) (*options, error) {
	alone := &options{
		peer: opt.peer, restore: opt.restoreJournal, snapshot: snapshot, endWhenSaved: true,
		given: map[string]bool{"c": true}, level: max(opt.level, slog.LevelWarn), logFormat: opt.logFormat,
	}
	maps.Copy(alone.given, opt.given)
	cfg := &alone.peer
	cfg.Addr, cfg.Advertise, cfg.Attach, cfg.Drain, cfg.ClientKeys = "127.0.0.1:0", "", nil, 0, false
	var err error
	cfg.Secrets, err = access.New(rand.Text(), rand.Text())
	return alone, err
}

// openSavedTree opens a snapshot. For a folder, doozer-backup makes one, and says on stderr what it
// has. done releases it, and returns an error if doozer-backup has failed by itself.
func openSavedTree(ctx context.Context, path string, stderr io.Writer) (snapshot *os.File, done func() error, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, nil, err
	}
	if !info.IsDir() {
		snapshot, err = os.Open(path)
		return snapshot, func() error { return nil }, err
	}

	program, err := findBackup()
	if err != nil {
		return nil, nil, err
	}
	snapshot, into, err := os.Pipe()
	if err != nil {
		return nil, nil, err
	}
	defer into.Close()
	cmd := exec.CommandContext(ctx, program, "restore", "-d", path, "-o", "-")
	cmd.Stdout, cmd.Stderr = into, stderr
	if err := children.Start(cmd); err != nil {
		snapshot.Close()
		return nil, nil, err
	}
	return snapshot, func() error {
		snapshot.Close() // it may still be writing
		err := children.Wait(cmd)
		if cmd.ProcessState.ExitCode() > 0 {
			return fmt.Errorf("the backup in %s cannot be read: %w", path, err)
		}
		return nil
	}, nil
}

// becomeOwnerOf makes root continue as the owner of a folder, so that the node's user can read what
// is written there.
func becomeOwnerOf(dir string) error {
	var owner syscall.Stat_t
	if os.Getuid() != 0 || syscall.Stat(dir, &owner) != nil || owner.Uid == 0 {
		return nil
	}
	if err := cmp.Or(syscall.Setgroups(nil), syscall.Setgid(int(owner.Gid)), syscall.Setuid(int(owner.Uid))); err != nil {
		return fmt.Errorf("become the owner of %s: %w", dir, err)
	}
	return nil
}

// endWhenSaved ends the node when its journal has its tree. The journal's program logs why it cannot
// save that.
func (d *daemon) endWhenSaved(ctx context.Context, node statusSource) {
	for wait.Sleep(ctx, readyLook) {
		if s, err := node.Status(ctx); err == nil && status.WhyUnsaved(s.Recovery) == "" {
			d.end(errRestored)
		}
	}
}
