package rightstest

import (
	"regexp"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Rules are the lines of a user's file that are rules. Their methods are the reference model for
// package rights: plain functions that look at one path after the other.
type Rules string

// May reports whether the last rule that matches a path has one of the words, such as "write".
// Below ctl.Dir it knows the files of RandomSteps, and those that belong to other files.
func (r Rules) May(path string, words ...string) bool { return r.compile().may(path, words...) }

// compiledRules are Rules in a form for many paths. The last rule comes first.
type compiledRules []compiledRule

type compiledRule struct {
	word string
	glob *regexp.Regexp
}

func (r Rules) compile() (all compiledRules) {
	for _, rule := range slices.Backward(strings.Split(strings.TrimSpace(string(r)), "\n")) {
		word, glob, _ := strings.Cut(rule, " ")
		all = append(all, compiledRule{word, expression(glob)})
	}
	return all
}

func (r compiledRules) may(path string, words ...string) bool {
	if linked, ok := strings.CutPrefix(path, ctl.Links); ok {
		return (!ctl.Contains(linked) || strings.HasPrefix(linked, ctl.Unhealthy+"/")) && r.may(linked, words...)
	}
	if service, ok := strings.CutPrefix(path, ctl.Unhealthy); ok {
		return !ctl.Contains(service) && r.may(service, words...)
	}
	if ctl.Contains(path) {
		return slices.Contains(words, "read") &&
			(path == ctl.Name || path == ctl.Format || strings.HasPrefix(path, ctl.Nodes))
	}

	for _, rule := range r {
		if rule.glob.MatchString(path) {
			return slices.Contains(words, rule.word)
		}
	}
	return false
}

// expression returns the regular expression for a glob.
func expression(glob string) *regexp.Regexp {
	text := strings.NewReplacer("**", ".*", "*", "[^/]*", "?", "[^/]", ".", `\.`).Replace(glob)
	return regexp.MustCompile("^" + text + "$")
}

// MayRead reports whether the user sees a file at a path.
func (r Rules) MayRead(path string) bool { return r.compile().mayRead(path) }

func (r compiledRules) mayRead(path string) bool { return r.may(path, "read", "write") }

// Visible returns the steps that change files which the user sees.
func (r Rules) Visible(steps []store.Step) []store.Step {
	return slices.DeleteFunc(slices.Clone(steps), func(s store.Step) bool { return !r.MayRead(s.Path) })
}

// MayAsk reports whether the user may read one of files that has the path of a request, lies below
// it, or matches it as a glob. If so, the request must not be denied.
func (r Rules) MayAsk(request string, files []string) bool {
	g := expression(request)
	return slices.ContainsFunc(files, func(path string) bool {
		return r.MayRead(path) && (g.MatchString(path) || strings.HasPrefix(path, strings.TrimSuffix(request, "/")+"/"))
	})
}
