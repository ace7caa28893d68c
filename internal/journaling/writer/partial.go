package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/proto"
)

// A copy of the tree is partial if its client may not read all files. That would show only in a restore,
// so such a copy has to be asked for, and records the fact.

// partialFile is the file that marks a backup's directory as partial. It stays, because the backup's older
// revisions lack the files that were once hidden.
const partialFile = "partial"

// ErrPartial matches the errors that refuse a partial copy. Those also match client.ErrPermission.
var ErrPartial = errors.New("the copy would be partial")

type partialError string

func (e partialError) Error() string { return string(e) }

func (partialError) Unwrap() []error { return []error{ErrPartial, client.ErrPermission} }

// CheckSeesAll returns an error that matches ErrPartial if a client may not read all files, and another
// error if the node does not say.
func CheckSeesAll(ctx context.Context, c *client.Client) error {
	const advice = ": use DOOZER_RWSECRET or an administrator, or add -partial if that is meant"
	has, err := own.Rights(ctx, c)
	switch has {
	case proto.RightsRules:
		return partialError("this user may read only a part of the tree, and the copy would lack the rest" + advice)
	case proto.RightsReader:
		return partialError("users and groups are hidden from readers, so a restore would have none" + advice)
	}
	return err
}

// IsPartial reports whether the backup in dir has ever run without the permission to read all files.
func IsPartial(fsys fsenv.FS, dir string) bool {
	_, err := fsys.Stat(filepath.Join(dir, partialFile))
	return err == nil
}

// checkComplete returns an error if the backup is partial, or would become so, and that was not asked for.
// hasFollowed says that the client may have missed changes already. If the node does not say what the
// client may read, the next check decides.
func (b *backup) checkComplete(ctx context.Context, hasFollowed bool) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	hidden := CheckSeesAll(ctx, b.c)
	isHidden, isMarked := errors.Is(hidden, ErrPartial), IsPartial(fsenv.Of(ctx), b.dir)
	if isHidden && !isMarked && (b.cfg.Partial || hasFollowed) {
		text := []byte("This backup lacks the files that its user could not read.\n")
		mode := cmp.Or(b.mode, fs.FileMode(0o600))
		if err := fsenv.ReplaceFile(fsenv.Of(ctx), filepath.Join(b.dir, partialFile), text, mode); err != nil {
			return fmt.Errorf("mark the backup as partial: %w", err)
		}
	}

	switch {
	case b.cfg.Partial:
	case isHidden:
		return hidden
	case isMarked:
		return partialError("the backup in " + b.dir + " lacks files that its user could not read: " +
			"use a new directory, or add -partial if that is meant")
	}
	return nil
}

// awaitHiddenFiles returns an error when the backup's user has lost permissions, and nil when ctx ends.
// The watch notices new rules sooner, but not a client file that now has another login.
func (b *backup) awaitHiddenFiles(ctx context.Context) error {
	for awaitTick(ctx, surveyEvery) {
		if err := b.checkComplete(ctx, true); err != nil {
			return err
		}
	}
	return nil
}
