package undocmd

import (
	"context"
	"maps"
	"slices"

	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// findCorrectedUndo returns the files of the last push, if all are again as before it, and the new
// push corrects at least one of them. Otherwise it would only repeat what was undone. pushed is the
// state of revision since. Without the history of that push there are no such files.
func (cmd *Command) findCorrectedUndo(
	ctx context.Context, g *undo.Goal, since int64, pushed undo.Tree, planned []undo.Change,
) map[string]bool {
	past := pastSource{source{cmd.Client}, proto.LogFilter{To: since, Clients: true}}
	for _, f := range pushed {
		past.revisions.From = max(past.revisions.From, f.Rev)
	}
	before, err := undo.BeforeLastChange(ctx, past, []string{g.Root}, since, "")
	if err != nil {
		return nil
	}
	back, err := before[0].Plan()
	undone := filter(back.Changes, func(c undo.Change) bool { return g.Is[c.Path].Equals(c.Want) })
	if err != nil || len(undone) == 0 || len(undone) < len(back.Changes) { // a part is a hotfix
		return nil
	}
	wanted := maps.Clone(g.Is)
	for _, c := range planned {
		wanted[c.Path] = c.Want
	}
	if !slices.ContainsFunc(undone, func(c undo.Change) bool { return !wanted[c.Path].Equals(c.Is) }) {
		cmd.report("the last push was undone for %s, and the source would repeat it", listText(pathsOf(undone), maxListed))
		return nil
	}

	cmd.report("the last push was undone for %s, and the source corrects it", listText(pathsOf(undone), maxListed))
	paths := make(map[string]bool)
	for _, c := range undone {
		paths[c.Path] = true
	}
	return paths
}

// pastSource is a source whose last change is among some earlier revisions.
type pastSource struct {
	source
	revisions proto.LogFilter
}

// LastChange implements undo.Source.
func (s pastSource) LastChange(ctx context.Context, path string) (int64, error) {
	for wanted := s.revisions; ; {
		page, err := s.Log(ctx, path, wanted)
		switch {
		case err != nil:
			return 0, err
		case len(page.Changes) > 0:
			return page.Changes[0].Rev, nil
		case !page.More:
			return 0, store.ErrNoEnt
		}
		wanted = wanted.After(page)
	}
}
