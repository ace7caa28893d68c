package rights

import "github.com/ha/doozer/store"

// AmongMatches reports whether the user has the right need for none, some or all of the paths below dir that a glob
// with wildcards matches. If it cannot tell, it returns Somewhere.
func (u *User) AmongMatches(need Right, g store.Glob, dir string) Extent {
	if some, _ := g.Below(dir); !some {
		return Nowhere
	}
	if len(g.Dir()) > len(dir) { // Since g matches below both, the longer one lies in the other.
		dir = g.Dir()
	}
	covers := func(rule store.Glob, in store.Range) (some, all bool) {
		if rule.String() == g.String() {
			return true, true
		}
		some, all = rule.In(in)
		return some && (all || mayMeet(rule, g)), all
	}
	return u.extentBy(covers, need, store.Range{Dir: dir})
}

// mayMeet reports whether g can match a path that a rule's glob matches, or one below such a path.
func mayMeet(rule, g store.Glob) bool {
	root, isPath := rule.Path()
	if !isPath {
		root = rule.Dir()
	}
	some, _ := g.Below(root)
	return some || isPath && g.Match(root)
}
