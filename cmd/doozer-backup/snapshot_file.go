package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// findInSnapshot returns a finder for a snapshot. It reads the file each time, so large snapshots
// take no memory. A pipe can be read only once, and is kept in memory.
func (e *env) findInSnapshot(ctx context.Context) (finder, error) {
	path := e.snapshot
	if e.rev != 0 || !e.at.IsZero() {
		return nil, usageError("-rev and -at are for a journal (-d DIR): a snapshot holds only one revision")
	}

	info, err := os.Stat(path)
	switch {
	case err != nil:
		return nil, err
	case info.IsDir():
		return nil, usageError(path + " is a directory, not a snapshot: pass a journal's directory with -d")
	}

	total := info.Size()
	if e.seen {
		total = 0 // no progress bar: files appear on the terminal as they are read
	}

	whole := func(yield func(store.File, error) bool) {
		bar := e.startProgress("reading", total)
		defer bar.done()
		readSnapshot(path, bar.journalProgress(ctx), func(*journal.Head) {})(yield)
	}
	if !info.Mode().IsRegular() {
		whole = replayFiles(whole)
	}
	return func(g store.Glob) files {
		return keepFiles(whole, func(f store.File) bool { return g.Match(f.Path) })
	}, nil
}

// replayFiles buffers the single-use iterator fs in memory, and returns an iterator that can be used
// repeatedly.
func replayFiles(fs files) files {
	type result struct {
		file store.File
		err  error
	}

	read := sync.OnceValue(func() (all []result) {
		for f, err := range fs {
			all = append(all, result{f, err})
		}
		return all
	})

	return func(yield func(store.File, error) bool) {
		for _, r := range read() {
			if !yield(r.file, r.err) {
				return
			}
		}
	}
}

// readSnapshot yields the readable files of a snapshot, and its errors. It first passes the head to
// noteHead, unless that is damaged.
func readSnapshot(path string, p journal.Progress, noteHead func(*journal.Head)) files {
	return func(yield func(store.File, error) bool) {
		f, err := os.Open(path)
		if err != nil {
			yield(store.File{}, err)
			return
		}
		defer f.Close()

		s, err := journal.NewSnapshotReader(p.Reader(f), path)
		if err == nil {
			noteHead(s.Head)
		} else if hasSalvage(f, path) {
			_, err = f.Seek(0, io.SeekStart)
			s = journal.Salvage(p.Reader(f), path)
		}
		if err != nil {
			yield(store.File{}, err)
			return
		}
		s.Files()(yield)
	}
}

// hasSalvage reports whether at least one file can be recovered from a snapshot whose header is
// unreadable.
func hasSalvage(f *os.File, path string) bool {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return false
	}
	for _, err := range journal.Salvage(f, path).Files() {
		if err == nil {
			return true
		}
	}
	return false
}

// destination is the file that a snapshot is written to.
type destination struct {
	path  string
	mode  cli.FileMode
	force bool // overwrite an existing file
}

func (to *destination) addFlags(fs *flag.FlagSet) {
	fs.StringVar(&to.path, "o", "", "write the file `SNAP`; - is standard output")
	fs.Var(&to.mode, "mode", cli.FileModeHelp)
	fs.BoolVar(&to.force, "force", false, "overwrite an existing file")
}

// checkOutput returns an error, before any work is done, if no snapshot may be written to the path.
func (e *env) checkOutput(to *destination) error {
	switch {
	case to.path == "":
		return usageError("missing output file (-o SNAP)")
	case to.path == "-" && e.seen:
		return usageError("a snapshot cannot be printed on a terminal: name a file (-o SNAP)")
	case to.path == "-":
		return nil
	}

	_, err := os.Stat(to.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		_, err = os.Stat(filepath.Dir(to.path))
		if err != nil {
			return cmp.Or(settings.CheckLocal(to.path), err)
		}
	case err == nil && !to.force:
		return usageError(to.path + " already exists: -force overwrites it")
	}
	return err
}

// saveSnapshot writes a snapshot to a file, or to standard output.
func (e *env) saveSnapshot(to *destination, h *journal.Head, fs files) error {
	if to.path == "-" {
		return journal.WriteSnapshot(e.out, h, fs)
	}
	return journal.SaveSnapshotAs(to.path, to.mode.Asked, h, fs)
}
