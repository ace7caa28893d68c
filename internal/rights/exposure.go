package rights

import (
	"fmt"
	"iter"
)

// Exposure is the error for a copy or a move that would take a file out of a denial: a rule of User
// denies the path From, and the user may read the path To.
type Exposure struct {
	User     string
	Denial   *Rule
	From, To string
}

func (e *Exposure) Error() string {
	return fmt.Sprintf("the user %s could read %s, although the rule %q forbids %s", e.User, e.To, e.Denial, e.From)
}

// TextFor describes the exposure to a user. Only an administrator learns the user and the rule.
func (e *Exposure) TextFor(u *User) string {
	if u.IsAdmin() {
		return e.Error()
	}
	return "a user could read " + e.To + ", although a rule forbids " + e.From
}

// FindExposure returns an Exposure, or nil if there is none. files yields the old and the new paths, and
// the old ones are at or below root. The users have joined their groups.
//
// A file that a user merely has no rule for is not protected on purpose. Moving it to a readable path is
// how files are published.
func FindExposure(users []*User, root string, files iter.Seq2[string, string]) *Exposure {
	for _, u := range users {
		if IsGroup(u.Name) || !u.hasDenialAt(root) {
			continue
		}
		for from, to := range files {
			if may, rule := u.May(Read, from); !may && rule != nil {
				if may, _ = u.May(Read, to); may {
					return &Exposure{u.Name, rule, from, to}
				}
			}
		}
	}
	return nil
}

// hasDenialAt reports whether a denial may cover root, or a path below it.
func (u *User) hasDenialAt(root string) bool {
	for r := range u.lastRulesFirst() {
		if r.Right != None {
			continue
		}
		if some, _ := r.Glob.Below(root); some || r.Glob.Match(root) {
			return true
		}
	}
	return false
}
