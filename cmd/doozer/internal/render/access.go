package render

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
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

// CheckAccess asks the cluster why lookups of the latest Execute found nothing. It returns
// client.ErrPermission for a glob that the user may not read, and for a lookup whose files a change of
// the access rules has hidden. A single file that was forbidden from the start counts as missing, since
// the template has a default for it. Such a file gets one warning, as does a glob whose files lie
// outside -glob, and a lookup that confuses a file with a directory.
func (l *Files) CheckAccess(ctx context.Context, search SearchFunc) (warnings []string, err error) {
	open := l.openLookups()
	questions := slices.Clone(open)
	for _, glob := range open {
		if had := l.allowed[glob]; isList(glob) && had != "" {
			questions = append(questions, had)
		}
	}
	reasons := l.explainAbsences(ctx, search, questions)

	for _, glob := range open {
		had, isKnown := l.allowed[glob]
		err := reasons[glob]
		// The user may read part of the glob, but perhaps no longer the file that it matched before.
		if (err == nil || errors.Is(err, errOutside)) && had != "" {
			err = reasons[had]
		}
		switch {
		case had == "" && slices.Contains(l.maybeDirs, glob) && hasMatch(ctx, search, dirPrefix(glob)+"**"):
			warnings = append(warnings, fmt.Sprintf("%s is a directory, so it matches no file: did you mean %q?",
				glob, dirPrefix(glob)+"*"))
		case had == "" && slices.Contains(l.maybeFiles, glob) && hasMatch(ctx, search, path.Dir(glob)):
			warnings = append(warnings, fmt.Sprintf("%s is a file, so its tree is empty: did you mean getv?", path.Dir(glob)))
		case err == nil:
		case errors.Is(err, errOutside):
			if !isKnown {
				warnings = append(warnings, fmt.Sprintf("%s counts as empty: %v", glob, err))
			}
		case !errors.Is(err, client.ErrPermission):
			return nil, err
		case isList(glob) || had != "":
			return nil, fmt.Errorf("the template reads %s: %w", glob, client.ErrPermission)
		default:
			warnings = append(warnings, fmt.Sprintf("%s counts as missing: %v", glob, client.ErrPermission))
		}
	}
	return warnings, nil
}

// hasMatch reports whether the user sees a match of a glob. After an error it reports false.
func hasMatch(ctx context.Context, search SearchFunc, glob string) bool {
	page, err := search(ctx, client.Search{Glob: glob, Limit: 1, NoValues: true})
	return err == nil && len(page.Files) > 0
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
		isExplained := isKnown && had == "" && (hasSameRules || !isList(glob))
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
