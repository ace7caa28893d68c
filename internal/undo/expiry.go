package undo

// This file keeps an undo from reviving expired values (rule 3 in the package comment). A missing file
// has lapsed if its earlier value would have expired by now without the command that is undone. An undo
// does not create such a file again.

import (
	"context"
	"slices"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
)

// wouldHaveExpired reports whether a file would have expired by now without the changes that the undo
// reverts. The argument before is the file's state before these changes.
func (st *streak) wouldHaveExpired(before File, now func() time.Time) bool {
	if before.Lifetime == 0 || st.began.IsZero() {
		return false
	}
	start := max(origin.Of(before.Fields).Time.UnixMilli(), before.ttlSetAt)
	end := time.UnixMilli(start).Add(before.Lifetime)
	if end.Before(st.began) { // the file has outlived its TTL, as after an outage
		end = st.began.Add(before.Lifetime)
	}
	return end.Before(now())
}

// remarkLapsed tells the user how many files are not restored because their TTLs would have ended. It
// names the first file, and the command that restores it anyway.
func (g *Goal) remarkLapsed(paths []string) {
	if len(paths) > 0 {
		g.remark("%s not restored, because the earlier value would have expired by now: %s. "+
			"To restore it anyway: doozer undo -r %d %[2]s",
			plural(len(paths), "file"), paths[0], g.selected.streaks[paths[0]].first-1)
	}
}

// dropLapsed removes the changes that would restore a deleted or moved file whose TTL would have ended
// by now. It must run after the halves of moves are paired, because a value that still exists at its new
// path has not expired. The field streak.change is invalid afterwards.
func (m *moveCheck) dropLapsed(p *Plan) {
	isUnpaired := make(map[string]bool) // moved values whose old paths are unknown, as after two moves
	for _, tie := range m.ties {
		if c := tie.target.change; c != nil && c.Is.Lifetime > 0 && !c.removesMovedValue() && !tie.target.stays {
			isUnpaired[string(c.Is.Value)] = true
		}
	}
	isLapsed := make(map[string]bool)
	for i := range p.Changes {
		if c := &p.Changes[i]; c.streak != nil && c.streak.hasLapsed && !isUnpaired[string(c.Want.Value)] {
			isLapsed[c.Path] = true
		}
	}
	if len(isLapsed) == 0 {
		return
	}
	for i := range p.Changes {
		if c := &p.Changes[i]; c.Is.Exists() && c.removesMovedValue() && !c.streak.stays {
			delete(isLapsed, c.movesBackTo)
		}
	}

	byGoal := make(map[*Goal][]string)
	for i := range p.Changes {
		c := &p.Changes[i]
		if isLapsed[c.Path] {
			byGoal[c.streak.goal] = append(byGoal[c.streak.goal], c.Path)
		}
		if isLapsed[c.movesBackTo] { // c restores a file that the expired value had replaced
			c.movesBackTo, c.roots = "", nil
		}
	}
	p.Changes = slices.DeleteFunc(p.Changes, func(c Change) bool { return isLapsed[c.Path] })
	for _, g := range m.goals {
		g.remarkLapsed(byGoal[g])
	}
}

// remarkAddedTTL is for a goal that restores one expired file. If a change has given the TTL to a file
// that had none, that change is the likely mistake, so the remark has the command that reverts it. An
// error only omits the remark, and must not prevent the undo.
func (g *Goal) remarkAddedTTL(ctx context.Context, src Source) {
	path, expired := g.Root, g.Want[g.Root]
	if expired.Lifetime == 0 || g.Is[path].Exists() {
		return
	}
	links, _ := src.Files(ctx, ctl.Links+path, g.Rev)
	added := links[ctl.Links+path].Created
	if added <= 1 {
		return
	}
	before, err := readFile(ctx, src, path, added-1)
	if err != nil || !before.isOrdinary() || before.Lifetime > 0 {
		return
	}

	flag, rev := "-change", added
	// The file was rewritten after it got its TTL. "undo -change" skips a file whose value has changed
	// since, so suggest -r.
	if expired.Rev != added {
		flag, rev = "-r", added-1
	}
	g.remark("%s will expire again. It had no TTL before revision %d; to restore that state: doozer undo %s %d %[1]s",
		path, added, flag, rev)
}
