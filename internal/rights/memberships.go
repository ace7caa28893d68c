package rights

import (
	"maps"
	"slices"
	"time"
)

// A membership with a TTL has its end in the user's file. It lasts until a member rewrites the file without it. So
// it ends at the same revision on all nodes, like any other permission, and watches learn of that from the history.
//
// After an outage, that rewrite competes with the writes that clients have been repeating. So a write must also be
// allowed without the overdue memberships. The clock only refuses, and never grants.

// SetEnd sets the end of the user's membership in a group. The zero time removes the end.
func (u *User) SetEnd(group string, until time.Time) {
	ends := make(map[string]time.Time) // copies of the user share the old map
	maps.Copy(ends, u.Until)
	if delete(ends, group); !until.IsZero() {
		ends[group] = until.UTC()
	}
	u.Until = ends
}

// Membership returns the line for one of the user's groups, such as "@oncall until 2030-01-31T18:00:00Z".
func (u *User) Membership(group string) string {
	if until, ok := u.Until[group]; ok {
		return group + untilWord + until.Format(time.RFC3339Nano)
	}
	return group
}

// NextEnd returns the earliest end of one of the user's memberships. ok is false if none has a TTL.
func (u *User) NextEnd() (end time.Time, ok bool) {
	for _, until := range u.Until {
		if !ok || until.Before(end) {
			end, ok = until, true
		}
	}
	return end, ok
}

// At returns a copy of the user's file without the memberships that have ended by a time. The copy has not joined
// its groups.
func (u *User) At(now time.Time) *User {
	later := &User{
		Name: u.Name, Admin: u.Admin, Secrets: u.Secrets, Rules: u.Rules, Monitor: u.Monitor, AddsUp: u.AddsUp,
		Rev: u.Rev, Until: maps.Clone(u.Until),
	}
	hasEnded := func(group string) bool {
		until, ok := u.Until[group]
		return ok && !until.After(now)
	}
	later.Groups = slices.DeleteFunc(slices.Clone(u.Groups), hasEnded)
	maps.DeleteFunc(later.Until, func(group string, _ time.Time) bool { return hasEnded(group) })
	return later
}

// withoutOverdue returns the login's user u without the memberships whose end has passed, or nil if it has none.
func (l *Login) withoutOverdue(u *User) *User {
	if len(u.Until) == 0 || l.users.Now == nil {
		return nil
	}
	now := l.users.Now()
	if end, _ := u.NextEnd(); end.After(now) {
		return nil
	}
	later := u.At(now)
	later.JoinGroups(func(group string) *User { return u.joined[slices.Index(u.Groups, group)] })
	return later
}

// WithEnds returns the users that have a membership with a TTL, in no particular order.
func (t *Users) WithEnds() (users []*User) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, u := range t.byName {
		if len(u.Until) > 0 {
			users = append(users, u)
		}
	}
	return users
}
