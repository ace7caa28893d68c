package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
)

// -set-aside empties a data directory for a restore, and deletes nothing. On a machine mv does that, but
// the container image has no such program.

const (
	// asidePrefix begins the names in a data directory that a journal neither reads nor prunes.
	asidePrefix = "discarded-"

	// unfinishedAside is the name of the target directory until all files have been moved. A second run
	// then completes an interrupted run, so that the journal is not split over two directories.
	unfinishedAside = asidePrefix + "unfinished"
)

// setJournalAside moves the files in the data directory of a stopped node to a new subdirectory.
func setJournalAside(ctx context.Context, opt *options, stdout io.Writer) error {
	dir := opt.peer.Recover
	if err := opt.checkJournalAtRest(ctx); err != nil {
		return err
	}
	if err := becomeOwnerOf(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	// Subdirectories, such as lost+found or discarded-*, are not part of the journal, and stay in place.
	resumes := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == unfinishedAside })
	files := slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.IsDir() || strings.HasPrefix(e.Name(), asidePrefix)
	})
	if len(files) == 0 && !resumes {
		_, err = fmt.Fprintf(stdout, "%s has no journal.\n", dir)
		return err
	}

	aside := filepath.Join(dir, asidePrefix+time.Now().UTC().Format("20060102T150405.000Z"))
	if err := moveFiles(dir, files, aside); err != nil {
		return fmt.Errorf("%w. Fix the cause, and run this command again before a node starts", err)
	}
	_, err = fmt.Fprintf(stdout, "The old journal is in %s.\n", aside)
	return err
}

// moveFiles durably moves files from the data directory dir to a new directory at the path aside.
func moveFiles(dir string, files []fs.DirEntry, aside string) error {
	unfinished := filepath.Join(dir, unfinishedAside)
	if err := os.MkdirAll(unfinished, 0o770); err != nil {
		return err
	}
	for _, f := range files {
		if err := os.Rename(filepath.Join(dir, f.Name()), filepath.Join(unfinished, f.Name())); err != nil {
			return err
		}
	}
	if err := os.Rename(unfinished, aside); err != nil {
		return err
	}
	return cmp.Or(fsenv.Sync(fsenv.OS{}, aside), fsenv.Sync(fsenv.OS{}, dir))
}
