package render

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
)

// This file finds out, in few requests, why a template's globs match no loaded file: the files may not
// exist, be forbidden to the user, or lie outside -glob.

const (
	// fewGlobs is the most globs that get one search each. More globs share one listing of their common
	// directory. A listing costs the node more, and leaves a refusal in the audit log if the user may
	// read only part of the directory.
	fewGlobs = 16

	// maxSearches is how many searches run at a time. The others wait.
	maxSearches = 256

	// maxExtraFiles limits a directory listing that several globs share: it may return the number of
	// loaded files plus this many. If the directory has more, the globs are split into smaller groups.
	maxExtraFiles = 10_000
)

var errOutside = errors.New("the requested files are outside of -glob")

// explainAbsences returns, for each glob, why no loaded file matches it: client.ErrPermission,
// errOutside, or nil if no matching file exists. Any other error means that a search failed.
func (l *Files) explainAbsences(ctx context.Context, search SearchFunc, globs []string) map[string]error {
	reasons := make(map[string]error, len(globs))
	for groups := separateIfFew(globs); len(groups) > 0; {
		batch := groups[:min(len(groups), maxSearches)]
		groups = groups[len(batch):]
		pages, errs := make([]*client.Page, len(batch)), make([]error, len(batch))
		var searches sync.WaitGroup
		for i, group := range batch {
			searches.Go(func() { pages[i], errs[i] = search(ctx, l.searchFor(group)) })
		}
		searches.Wait()

		for i, group := range batch {
			page, err := pages[i], errs[i]
			isPartial := errors.Is(err, client.ErrPermission) || (err == nil && page.More)
			switch {
			case len(group) > 1 && isPartial:
				groups = append(groups, splitBySubdir(group)...)
			case err != nil:
				for _, glob := range group {
					reasons[glob] = err
				}
			default:
				absent := slices.DeleteFunc(page.Files, l.hasFile)
				for _, glob := range group {
					reasons[glob] = l.explainAbsence(glob, absent)
				}
			}
		}
	}
	return reasons
}

// searchFor returns one search that shows whether files match the globs in group. Several globs share a
// listing of their common directory.
func (l *Files) searchFor(group []string) client.Search {
	if len(group) == 1 {
		return client.Search{Glob: group[0], Limit: 1, NoValues: true, SomeReadable: true}
	}
	return client.Search{Glob: dirOfAll(group) + "**", Limit: l.Len() + maxExtraFiles, NoValues: true, AllReadable: true}
}

func (l *Files) hasFile(f client.File) bool {
	_, has := l.files[f.Path]
	return has
}

// explainAbsence returns why no loaded file matches a glob that the user may read: errOutside if a match
// lies outside -glob, client.ErrPermission if a match was hidden from the mirror, or else nil. The
// parameter absent lists files that exist in the cluster but are not loaded.
func (l *Files) explainAbsence(glob string, absent []client.File) error {
	g, err := validate.Glob(glob)
	if err != nil {
		return err
	}
	switch i := slices.IndexFunc(absent, func(f client.File) bool { return g.Match(f.Path) }); {
	case i < 0:
	case !l.includesPath(absent[i].Path):
		return errOutside
	case l.view != nil && absent[i].Rev <= l.view.Rev():
		return client.ErrPermission // the file was hidden until just now, and the mirror is about to read it
	}
	return nil
}

// separateIfFew puts each glob into its own group if there are at most fewGlobs, and otherwise all into
// one group.
func separateIfFew(globs []string) [][]string {
	if len(globs) > fewGlobs {
		return [][]string{globs}
	}
	return slices.Collect(slices.Chunk(globs, 1))
}

// splitBySubdir returns smaller groups, by the subdirectories of the common directory.
func splitBySubdir(globs []string) (groups [][]string) {
	dir, bySubdir := dirOfAll(globs), make(map[string][]string)
	for _, glob := range globs {
		if name, _, isBelow := strings.Cut(glob[len(dir):], "/"); isBelow && !isList(name) {
			bySubdir[name] = append(bySubdir[name], glob)
		} else {
			groups = append(groups, []string{glob})
		}
	}
	for _, group := range bySubdir {
		groups = append(groups, separateIfFew(group)...)
	}
	return groups
}

// dirOfAll returns the deepest directory that has all matches of some globs, with its slash.
func dirOfAll(globs []string) string {
	dir := globs[0]
	if i := strings.IndexAny(dir, "*?"); i >= 0 {
		dir = dir[:i]
	}
	for _, glob := range globs {
		dir = commonDir(dir, glob)
	}
	return dir
}
