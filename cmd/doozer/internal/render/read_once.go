package render

import (
	"context"
	"errors"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file reads files without following their changes.
//
// The common parent of a template's files can be large: two files in different directories may have only the
// root in common. So a template gets each file or listing by a request of its own, as long as that is cheaper
// than reading the parent.

const (
	// A directory within these limits is read at once. smallDirFiles files cost about as much as a round trip.
	smallDirFiles = 200
	smallDirBytes = 1 << 20

	// reloadPause is the delay before another attempt to read the files.
	reloadPause = time.Second
)

// onceRead describes the files that ReadOnce has read.
type onceRead struct {
	globs []string // the globs that were read; nil before the first read
	rev   int64    // the revision at which all globs were read

	counted string // the latest value of Files.needed that was found not to be small
	count   int    // the number of files that match counted
}

// ReadOnce reads the files without following their changes, for a caller that never calls Next. It needs
// no watch, so it also works at a node that has reached its limit of watches.
func (l *Files) ReadOnce(ctx context.Context, c *client.Client) error {
	if l.LoadsOnDemand() {
		c = c.OneFile()
	}
	return l.loadNeeded(func(glob string) error {
		for {
			err := l.readCheapest(ctx, c, glob)
			if !errors.Is(err, client.ErrTooLate) || !wait.Sleep(ctx, reloadPause) {
				return err
			}
		}
	})
}

// readCheapest reads all files that match the glob needed, or adds only those of l.wanted.
func (l *Files) readCheapest(ctx context.Context, c *client.Client, needed string) error {
	once := &l.once
	if once.globs != nil && once.counted != needed {
		page, err := c.Search(ctx, client.Search{Glob: needed, Count: true, Limit: smallDirFiles, MaxBytes: smallDirBytes})
		if err != nil {
			return err
		}
		if !page.More {
			l.replaceFiles(needed, page)
			return nil
		}
		once.counted, once.count = needed, page.Count
	}

	// Each request has cost a round trip, and an execution of the template, which may have used all files.
	if spent := len(once.globs) * (smallDirFiles + l.Len()); spent < once.count {
		// After an error, such as a refusal or a revision that has left the history, the whole read decides.
		if page, err := c.Search(ctx, client.Search{Glob: l.wanted, Count: true}, client.At(once.rev)); err == nil {
			l.addFiles(l.wanted, page)
			return nil
		}
	}

	page, err := c.Search(ctx, client.Search{Glob: needed, Count: true}) // the count lets the client allocate once
	if err == nil {
		l.replaceFiles(needed, page)
	}
	return err
}

// replaceFiles replaces all files by those of a glob.
func (l *Files) replaceFiles(glob string, page *client.Page) {
	l.files, l.once = make(map[string]client.File, len(page.Files)), onceRead{rev: page.Rev}
	l.addFiles(glob, page)
}

// addFiles adds the files of a glob, which were read at the revision of the other files.
func (l *Files) addFiles(glob string, page *client.Page) {
	for _, f := range page.Files {
		if !l.hidesCtl(f.Path) {
			l.files[f.Path] = f
		}
	}
	l.once.globs, l.order = append(l.once.globs, glob), nil
}
