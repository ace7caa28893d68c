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

// backupArgs returns the arguments with which doozer-backup makes a snapshot of the source, or nil
// if the source is read as it is.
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

// openSavedTree opens the source as a snapshot. If doozer-backup makes that, it says on stderr what
// it has. done releases the snapshot, and returns an error if doozer-backup has failed by itself.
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
		snapshot.Close() // it may still be writing
		err := children.Wait(cmd)
		if cmd.ProcessState.ExitCode() > 0 {
			return fmt.Errorf("the backup in %s cannot be read: %w", path, err)
		}
		return nil
	}, nil
}

// adviseSalvage adds the way on to the error for a damaged snapshot.
func (opt *options) adviseSalvage(err error) error {
	if !opt.salvage && (errors.As(err, new(*journal.Damage)) || errors.Is(err, journal.ErrNotWhole)) {
		return fmt.Errorf("%w. %s", err, cli.SalvageAdvice)
	}
	return err
}
