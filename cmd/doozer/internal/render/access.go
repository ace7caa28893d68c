package render

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

// A mirror omits the files that its user may not read. The code here distinguishes such hidden files
// from files that do not exist.

// lookups maps each path or glob that a template has read to the path of one matching file, or to "" if
// nothing matched.
type lookups map[string]string

// noteLookup records that the template has read a path or glob. found is one matching path, or "".
func (l *Files) noteLookup(glob, found string) {
	if l.lookups == nil {
		l.lookups = make(lookups)
	}
	l.lookups[glob] = found
}

// SearchFunc searches the cluster's current files, as client.Client.Search does. It must be safe for
// concurrent use.
type SearchFunc func(context.Context, client.Search) (*client.Page, error)

// CheckAccess asks the cluster why lookups of the latest Execute found nothing, and returns an error
// unless the files are really missing. That is client.ErrPermission for files that the user may not read.
// It is a validate.Error for files that lie outside -glob, and for the tree of a file.
func (l *Files) CheckAccess(ctx context.Context, search SearchFunc) error {
	open := l.openLookups()
	questions := slices.Clone(open)
	for _, glob := range open {
		if had := l.allowed[glob]; had != "" && had != glob {
			questions = append(questions, had)
		}
		if l.maybeDirs[glob] {
			questions = append(questions, dirPrefix(glob)+"**")
		}
	}
	reasons := l.explainAbsences(ctx, search, questions)

	for _, glob := range open {
		had, err := l.allowed[glob], reasons[glob]
		// The user may read part of the glob, but perhaps no longer the file that it matched before.
		if (err == nil || errors.Is(err, errOutside)) && had != "" {
			err = reasons[had]
		}
		switch {
		case l.maybeFiles[glob] && isFile(ctx, search, path.Dir(glob)):
			return validate.Errorf("%s is a file, so it has no tree: did you mean getv?", path.Dir(glob))
		case errors.Is(err, errOutside), l.maybeDirs[glob] && errors.Is(reasons[dirPrefix(glob)+"**"], errOutside):
			return l.outsideError(glob)
		case errors.Is(err, client.ErrPermission):
			return fmt.Errorf("the template reads %s: %w", glob, client.ErrPermission)
		case err != nil:
			return err
		}
	}
	return nil
}

// isFile reports whether the user sees a file at a path. After an error it reports false.
func isFile(ctx context.Context, search SearchFunc, path string) bool {
	page, err := search(ctx, client.Search{Glob: path, Limit: 1, NoValues: true})
	return err == nil && len(page.Files) > 0 && page.Files[0].Path == path
}

// NeedsAccessCheck reports whether CheckAccess would send a request.
func (l *Files) NeedsAccessCheck() bool { return len(l.openLookups()) > 0 }

// openLookups returns the sorted paths and globs for which the template found no file, and for which the
// cluster has yet to be asked why.
func (l *Files) openLookups() (open []string) {
	if l.isSavedCopy() {
		return nil
	}
	hasSameRules := l.allowedAt == l.readRev()
	for glob, found := range l.lookups {
		had, isKnown := l.allowed[glob]
		isExplained := isKnown && had == "" && hasSameRules
		if found == "" && !isExplained {
			open = append(open, glob)
		}
	}
	slices.Sort(open)
	return open
}

func isList(glob string) bool { return strings.ContainsAny(glob, "*?") }

// AcceptLookups saves the lookups of the latest Execute as the baseline against which CheckAccess
// detects lost permissions.
func (l *Files) AcceptLookups() { l.allowed, l.allowedAt = l.lookups, l.readRev() }

func (l *Files) readRev() int64 {
	if l.view == nil {
		return 0
	}
	return l.view.ReadRev()
}

func (l *Files) isSavedCopy() bool {
	if l.view == nil {
		return false
	}
	_, isCopy := l.view.Saved()
	return isCopy
}
