package rightstest

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Rules are the lines of a user's file that are rules. Their methods are the reference model for
// package rights: plain functions that look at one path after the other.
type Rules string

// May reports whether the last rule that matches a path has one of the words, such as "write". A rule
// with "none" also counts if it matches a directory above the path. Of ctl.Dir it models only a few
// public files, and the links, health reports and drain marks, which have the rights of the files that
// they describe.
func (r Rules) May(path string, words ...string) bool {
	if linked, ok := strings.CutPrefix(path, ctl.Links); ok {
		ofService := strings.HasPrefix(linked, ctl.Unhealthy+"/") || strings.HasPrefix(linked, ctl.Drained+"/")
		return (!ctl.Contains(linked) || ofService) && r.May(linked, words...)
	}
	for _, dir := range []string{ctl.Unhealthy, ctl.Drained} {
		if service, ok := strings.CutPrefix(path, dir); ok {
			return !ctl.Contains(service) && r.May(service, words...)
		}
	}
	if ctl.Contains(path) {
		return slices.Contains(words, "read") &&
			(path == ctl.Name || path == ctl.Format || strings.HasPrefix(path, ctl.Nodes))
	}

	return slices.Contains(words, r.lastWord(path))
}

// lastWord returns the word of the last rule that applies to a path outside of ctl.Dir, or "".
func (r Rules) lastWord(path string) (last string) {
	for rule := range strings.Lines(string(r)) {
		word, glob, ok := strings.Cut(strings.TrimSpace(rule), " ")
		for end := len(path); ok && end > 0; end = strings.LastIndex(path[:end], "/") {
			if (end == len(path) || word == "none") && matches(glob, path[:end]) {
				last = word
			}
		}
	}
	return last
}

// expressions caches the regular expression of each glob. Tests use the same few globs for millions of
// paths.
var expressions sync.Map

// matches reports whether a glob matches a path.
func matches(glob, path string) bool {
	e, ok := expressions.Load(glob)
	if !ok {
		text := strings.NewReplacer("**", ".*", "*", "[^/]*", "?", "[^/]", ".", `\.`).Replace(glob)
		e, _ = expressions.LoadOrStore(glob, regexp.MustCompile("^"+text+"$"))
	}
	return e.(*regexp.Regexp).MatchString(path)
}

// MayRead reports whether the user sees a file at a path.
func (r Rules) MayRead(path string) bool { return r.May(path, "read", "write") }

// Visible returns the steps that change files which the user sees.
func (r Rules) Visible(steps []store.Step) []store.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(s store.Step) bool { return !r.MayRead(s.Path) })
}

// MayAsk reports whether the user may read one of files that has the path of a request, lies below
// it, or matches it as a glob. If so, the request must not be denied.
func (r Rules) MayAsk(request string, files []string) bool {
	below := strings.TrimSuffix(request, "/") + "/"
	return slices.ContainsFunc(files, func(path string) bool {
		return r.MayRead(path) && (matches(request, path) || strings.HasPrefix(path, below))
	})
}
