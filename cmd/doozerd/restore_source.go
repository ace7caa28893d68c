package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/journal"
)

// This file opens the backup or snapshot of -restore-journal.

// backupArgs returns the arguments with which doozer-backup converts the source of -restore-journal to a
// snapshot, or nil if the source can be read directly.
func (opt *options) backupArgs() []string {
	args := []string{"restore", "-o", "-"}
	if opt.salvage {
		args = append(args, "-salvage")
	}
	info, err := os.Stat(opt.restoreJournal)
	switch {
	case err == nil && info.IsDir():
		return append(args, "-d", opt.restoreJournal)
	case err == nil && opt.salvage:
		return append(args, "-from", opt.restoreJournal)
	}
	return nil
}

// openSavedTree opens the source of -restore-journal as a snapshot. For a backup directory, or with
// -salvage, a doozer-backup process generates the snapshot, and prints a summary to stderr. done waits
// for that process, and returns an error if it exited with a failure status.
func openSavedTree(
	ctx context.Context,
	opt *options,
	stderr io.Writer,
) (snapshot *os.File, done func() error, err error) {
	path, args := opt.restoreJournal, opt.backupArgs()
	if args == nil {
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
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Stdout, cmd.Stderr = into, stderr
	if err := children.Start(cmd); err != nil {
		snapshot.Close()
		return nil, nil, err
	}
	return snapshot, func() error {
		snapshot.Close() // unblocks doozer-backup if it is still writing
		err := children.Wait(cmd)
		if cmd.ProcessState.ExitCode() > 0 {
			return fmt.Errorf("the backup in %s cannot be read: %w", path, err)
		}
		return nil
	}, nil
}

// adviseSalvage adds the advice to use -salvage to the error for a damaged snapshot.
func (opt *options) adviseSalvage(err error) error {
	if !opt.salvage && (errors.As(err, new(*journal.Damage)) || errors.Is(err, journal.ErrNotWhole)) {
		return fmt.Errorf("%w. %s", err, cli.SalvageAdvice)
	}
	return err
}
