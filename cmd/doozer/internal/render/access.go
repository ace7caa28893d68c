package render

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
)

// A mirror leaves out the files that its user may not read. This file tells those from files that
// do not exist.

// lookups are the paths and globs that a template has read. Each has one of its files, or "".
type lookups map[string]string

// noteLookup notes a path or glob with one of its files, or "".
func (l *Files) noteLookup(glob, found string) {
	if l.lookups == nil {
		l.lookups = make(lookups)
	}
	l.lookups[glob] = found
}

// SearchFunc is client.Client.Search of the latest state.
type SearchFunc func(context.Context, client.Search) (*client.Page, error)

// CheckAccess asks the cluster about the lookups of the latest Execute that have found nothing. It
// returns client.ErrPermission for a list that the user may not read, and for a lookup that has lost
// its files to a change of the rules. A single file that was forbidden from the start counts as
// missing, since the template has a default for it. That gets one warning, as does a list whose
// files are outside of the Files.
func (l *Files) CheckAccess(ctx context.Context, search SearchFunc) (warnings []string, err error) {
	for _, glob := range slices.Sorted(maps.Keys(l.lookups)) {
		had, isKnown := l.allowed[glob]
		isList := strings.ContainsAny(glob, "*?")
		if l.lookups[glob] != "" || l.isSavedCopy() || !isList && isKnown && had == "" {
			continue
		}

		err := l.checkReadable(ctx, search, glob)
		if (err == nil || errors.Is(err, errOutside)) && isList && had != "" { // the rules may allow only other paths
			err = l.checkReadable(ctx, search, had)
		}
		switch {
		case err == nil:
		case errors.Is(err, errOutside):
			if !isKnown {
				warnings = append(warnings, fmt.Sprintf("%s counts as empty: %v", glob, err))
			}
		case !errors.Is(err, client.ErrPermission):
			return nil, err
		case isList || had != "":
			return nil, fmt.Errorf("the template reads %s: %w", glob, client.ErrPermission)
		default:
			warnings = append(warnings, fmt.Sprintf("%s counts as missing: %v", glob, client.ErrPermission))
		}
	}
	return warnings, nil
}

// AcceptLookups makes the latest Execute the one with which CheckAccess compares.
func (l *Files) AcceptLookups() { l.allowed = l.lookups }

func (l *Files) isSavedCopy() bool {
	if l.view == nil {
		return false
	}
	_, isCopy := l.view.Saved()
	return isCopy
}

var errOutside = errors.New("its files are outside of -glob")

// checkReadable says why the Files have no match of a glob: client.ErrPermission, errOutside, or nil
// if there is none.
func (l *Files) checkReadable(ctx context.Context, search SearchFunc, glob string) error {
	page, err := search(ctx, client.Search{Glob: glob, Limit: 1, NoValues: true, SomeReadable: true})
	if errors.Is(err, client.ErrUnknownVerb) { // such a node has no users
		return nil
	}
	if err != nil {
		return err
	}
	for _, f := range page.Files {
		if !l.includesPath(f.Path) {
			return errOutside
		}
		if _, has := l.files[f.Path]; !has && l.view != nil && f.Rev <= l.view.Rev() {
			return client.ErrPermission // it was hidden a moment ago, and the mirror is about to read it
		}
	}
	return nil
}
