package bulk

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/foreign"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/store"
)

// excludeFile is the file in which an export to a local directory records its exclusions, as JSON lines.
// No file of the tree can have "=" in its name, so the record never collides with an exported file.
const excludeFile = ".doozer=exclude"

// excluder implements -exclude. A command pairs each path of its source with a path of its target, and
// excludes both or neither. So a glob that names only the source also protects the target's files from
// -delete. The zero value excludes nothing.
type excluder struct {
	flagged []*excludeGlob // the values of -exclude
	rules   []excludeRule
}

// excludeGlob is a value of -exclude. A glob that begins with a slash matches whole paths of the tree. Any
// other glob matches at each depth below the command's directories.
type excludeGlob struct {
	text       string
	forms      []store.Glob // the glob matches if one of these does
	hasMatched bool
}

// excludeRule applies a glob to one side of a command.
type excludeRule struct {
	*excludeGlob
	target string // the rule covers the paths at or below this one
	side   string // the path that corresponds to target on the rule's side
	inner  string // the directory below side that an import takes, if it takes only a part of an export; or ""
}

func parseExcludeGlob(text string) (*excludeGlob, error) {
	trimmed := strings.TrimSuffix(text, "/")
	if trimmed == "" {
		return nil, errors.New("the value has to be a glob, such as secrets or '*.key'")
	}
	forms := []string{trimmed}
	if !path.IsAbs(text) {
		rest := strings.TrimPrefix(trimmed, "**/") // "any depth" includes the top
		forms = []string{"/" + rest, "/**/" + rest}
	}

	g := &excludeGlob{text: text}
	for _, form := range forms {
		compiled, err := validate.Glob(form)
		if err != nil {
			return nil, err
		}
		g.forms = append(g.forms, compiled)
	}
	return g, nil
}

// covers reports whether the glob matches a path, or a directory above it.
func (g *excludeGlob) covers(file string) bool {
	for ; file != ""; file = file[:strings.LastIndexByte(file, '/')] {
		if slices.ContainsFunc(g.forms, func(form store.Glob) bool { return form.Match(file) }) {
			return true
		}
	}
	return false
}

// canMatchIn reports whether the glob can exclude a path at or below root.
func (g *excludeGlob) canMatchIn(root string) bool {
	some, _ := g.forms[0].Below(root)
	return !path.IsAbs(g.text) || some || g.covers(root)
}

// excludes reports whether the rule excludes a path of the target.
func (r excludeRule) excludes(file string) bool {
	if !undo.Contains(r.target, file) {
		return false
	}
	switch relative := undo.Rebase(file, r.target, r.inner); {
	case path.IsAbs(r.text):
		return r.covers(undo.Rebase(relative, "/", r.side))
	case relative == "": // the command is for a single file
		return r.covers("/" + path.Base(r.side))
	default:
		return r.covers(relative)
	}
}

// addFlag registers -exclude.
func (e *excluder) addFlag(flags *flag.FlagSet) {
	flags.Func("exclude", "leave out the files that match this `glob`; can be repeated", func(text string) error {
		g, err := parseExcludeGlob(text)
		if err == nil {
			e.flagged = append(e.flagged, g)
		}
		return err
	})
}

// bindPaths applies the flags to the source and the target of a command. A command with one path in the
// tree passes that path twice.
//
// It refuses a glob that cannot match on either side. In rsync and git, "/secrets" is relative to the
// directory, and here it would exclude nothing.
func (e *excluder) bindPaths(source, target string) error {
	sides := slices.Compact([]string{source, target})
	for _, g := range e.flagged {
		if !slices.ContainsFunc(sides, g.canMatchIn) {
			return subcmd.UsageError(fmt.Sprintf("-exclude %s is outside %s: write the whole path, or omit the first slash",
				undo.Quote(g.text), strings.Join(sides, " and ")))
		}
		for _, side := range sides {
			e.rules = append(e.rules, excludeRule{g, target, side, ""})
		}
	}
	return nil
}

// addRecorded applies the exclusions of an export that is imported to target. names.Strip is the part of
// the export that is imported.
func (e *excluder) addRecorded(inv *subcmd.Invocation, recorded []foreign.Exclusion, target string, names foreign.Names) error {
	for _, x := range recorded {
		glob, side := x.Glob, cmp.Or(x.Exported, target)
		inner := names.Strip
		if names.Escape { // "%" is the only character of Doozer's own names that -escape changes
			escape := strings.NewReplacer("%", "%25").Replace
			glob, side, inner = escape(glob), escape(side), escape(inner)
		}
		g, err := parseExcludeGlob(glob)
		if err := cmp.Or(err, validate.Path(side, true)); err != nil {
			return validate.Errorf("%s: %v", x.From, err)
		}
		e.rules = append(e.rules, excludeRule{g, target, side, inner})
		inv.Report("%s: the export had -exclude %s, so those files are neither written nor deleted",
			x.From, undo.Quote(x.Glob))
	}
	return nil
}

// toRecord returns the exclusions that an export of a directory has to record.
func (e *excluder) toRecord(dir string) (recorded []foreign.Exclusion) {
	for _, g := range e.flagged {
		recorded = append(recorded, foreign.Exclusion{Glob: g.text, Exported: dir})
	}
	return recorded
}

// excludes reports whether a path of the target, and its counterpart in the source, are excluded. It
// notes the matching globs for reportUnmatched, so it is not safe for concurrent use.
func (e *excluder) excludes(file string) (isExcluded bool) {
	for _, r := range e.rules {
		if r.excludes(file) {
			r.hasMatched, isExcluded = true, true
		}
	}
	return isExcluded
}

// reportUnmatched names the flags that have excluded no file, since they may be misspelled.
func (e *excluder) reportUnmatched(inv *subcmd.Invocation) {
	for _, g := range e.flagged {
		if !g.hasMatched {
			inv.Report("-exclude %s has matched no file", undo.Quote(g.text))
		}
	}
}
