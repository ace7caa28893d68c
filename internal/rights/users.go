package rights

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Users is the table of the users and groups in a tree. It follows the tree. Any goroutine may use
// it.
type Users struct {
	// Now returns the cluster's time. Set it before the first use. If it is nil, no membership is overdue.
	Now func() time.Time

	mu     sync.RWMutex // locked while a change of users is applied
	byName map[string]*User
	rests  restQueue // throttles all users' searches through hidden files together
	closed bool      // see ClosesReads
}

// Change calls apply, which changes the files of the users and groups with these names, and then reads
// them from the tree that apply returns. If names is nil, it reads all of them. Meanwhile Login.User
// blocks. So a goroutine that first takes a state of the tree and then calls User decides by the rules
// of that state, or by later ones. Change returns an error for each file that is invalid, and for each
// group that users have lost: these users can do nothing.
func (t *Users) Change(names []string, apply func() store.View) (invalid []error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := apply()
	t.closed = ClosesReads(v)
	if names == nil {
		names = slices.Collect(maps.Keys(t.byName))
		if present, err := v.Entries(ctl.Users, 0); err == nil {
			names = slices.AppendSeq(names, present)
		}
	}

	for _, name := range names {
		if err := t.readUser(v, name); err != nil {
			invalid = append(invalid, fmt.Errorf("%s: %w", FilePath(name), err))
		}
	}
	return append(invalid, t.joinGroups(names)...)
}

// joinGroups gives the users with these names the rules of their groups. If a group is among the
// names, it does so for all users. It returns an error for each group that users have lost.
func (t *Users) joinGroups(names []string) (lost []error) {
	if slices.ContainsFunc(names, IsGroup) {
		names = slices.Collect(maps.Keys(t.byName))
	}
	without := make(map[string][]string) // the users that have lost a group, by its name
	for _, name := range names {
		u := t.byName[name]
		if u == nil || len(u.Groups) == 0 {
			continue
		}
		now := *u
		now.JoinGroups(func(group string) *User { return t.byName[group] })
		if now.missing == u.missing && slices.Equal(now.joined, u.joined) {
			continue
		}
		if now.missing != "" {
			without[now.missing] = append(without[now.missing], name)
		}
		now.replaced, now.markReplaced = context.WithCancel(context.Background())
		t.byName[name] = &now
		u.markReplaced()
	}

	for group, users := range without {
		lost = append(lost, lostGroupError(group, users))
	}
	return lost
}

// lostGroupError says which users can do nothing, because their group has no valid file.
func lostGroupError(group string, users []string) error {
	slices.Sort(users)
	names := strings.Join(users[:min(len(users), 5)], ", ")
	if len(users) > 5 {
		names += ", …"
	}
	return fmt.Errorf("%s: there is no such group, or it is invalid. Users in it: %d (%s)",
		FilePath(group), len(users), names)
}

// readUser updates the table from the file of a user, unless that is still the same.
func (t *Users) readUser(v store.View, name string) error {
	text, rev := v.Get(FilePath(name))
	var pace *Pace
	old := t.byName[name]
	if old != nil {
		if old.Rev == rev {
			return nil
		}
		pace = old.pace
		delete(t.byName, name)
		old.markReplaced()
	}
	if rev <= 0 {
		return nil
	}

	u, err := Parse(name, text)
	if err != nil {
		return err
	}
	if pace == nil {
		pace = newPace(&t.rests)
	}

	u.Rev, u.pace = rev, pace
	u.replaced, u.markReplaced = context.WithCancel(context.Background())
	u.trackSecrets(old)
	if t.byName == nil {
		t.byName = make(map[string]*User)
	}
	t.byName[name] = u
	return nil
}

// ClosesReads reports whether reads need a login: the tree has the file of a user, or ctl.HadUsers. An invalid
// file counts, so that a typo in it does not open reads. A group does not count.
func ClosesReads(v store.View) bool {
	if _, rev := v.Stat(ctl.HadUsers); rev > 0 {
		return true
	}
	names, err := v.Entries(ctl.Users, 0)
	if err != nil {
		return false
	}
	for name := range names {
		if !IsGroup(name) {
			return true
		}
	}
	return false
}

// All returns the users and groups, sorted by name.
func (t *Users) All() []*User {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.SortedFunc(maps.Values(t.byName), func(a, b *User) int { return strings.Compare(a.Name, b.Name) })
}

// ChangedBy returns the names of the users and groups whose files a mutation may change. It returns nil
// if it finds none, or cannot tell.
func ChangedBy(mutation []byte) (names []string) {
	steps, err := store.DecodeSteps(mutation)
	if err != nil {
		return nil
	}
	for i := range steps {
		if isUserFile(steps[i].Path) && !steps[i].Kind.IsCheck() {
			// Clone the name, or the user would keep the whole mutation in memory.
			names = append(names, strings.Clone(steps[i].Path[len(FilePath("")):]))
		}
	}
	return names
}

// UserIn returns the user whose file in a tree has this name. If that file or the one of a group is
// missing or invalid, it returns Nobody.
func UserIn(v store.View, name string) *User { return cmp.Or(findUser(v, name), nobody) }

// findUser reads a user and its groups from the tree v. It returns nil if one of their files is missing
// or invalid.
func findUser(v store.View, name string) *User {
	text, rev := v.Get(FilePath(name))
	u, err := Parse(name, text)
	if rev <= 0 || err != nil {
		return nil
	}

	u.Rev = rev
	u.JoinGroups(func(group string) *User { return findUser(v, group) })
	if u.missing != "" {
		return nil
	}
	return u
}

// Login is a client that has presented a secret. Its rights change with the files of users. A nil
// Login may do everything.
type Login struct {
	fixed *User // Reader or Nobody, for a client that has no user in the tree
	users *Users
	name  string // "" for a client without a secret: see Users.Anonymous
	with  Secret
	use   *secretUse // the record of that secret, or nil

	byName bool // the login has no secret: see LoginByName
}

var (
	readerLogin = &Login{fixed: reader}
	nobodyLogin = &Login{fixed: nobody}
)

// AsReader returns the login of clients that may read everything except the files of users, and write
// nothing.
func AsReader() *Login { return readerLogin }

// AsNobody returns the login of clients that have no rights.
func AsNobody() *Login { return nobodyLogin }

// Anonymous returns the login of a client without a secret. It is a Reader unless the tree ClosesReads, and
// then Nobody: rules would protect nothing if a client could read all files without a login.
func (t *Users) Anonymous() *Login { return &Login{users: t} }

// Login returns the login of a client that presents a name and a secret. It is not ok if there is
// no such user, or the secret is wrong.
func (t *Users) Login(name string, plain []byte) (l *Login, ok bool) {
	t.mu.RLock()
	u := t.byName[name]
	t.mu.RUnlock()
	if u == nil {
		new(Secret).Matches(plain) // so that an unknown name takes as long as a wrong secret
		return nil, false
	}
	for i, s := range u.Secrets {
		if s.Matches(plain) {
			return &Login{users: t, name: name, with: s, use: u.uses[i]}, true
		}
	}
	return nil, false
}

// LoginByName returns the login of a client that the caller has authenticated. The login stays valid
// when the user's secrets change. It is not ok if there is no such user.
func (t *Users) LoginByName(name string) (l *Login, ok bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.byName[name] == nil || IsGroup(name) {
		return nil, false
	}
	return &Login{users: t, name: name, byName: true}, true
}

// User returns the present rights of the client: nil for everything, and Nobody once the user, its group
// or the secret is gone. Call it again for each request and each answer, after taking the view of the
// tree that the answer shows: see Users.Change.
func (l *Login) User() *User {
	switch {
	case l == nil:
		return nil
	case l.users == nil:
		return l.fixed
	}

	l.users.mu.RLock()
	defer l.users.mu.RUnlock()
	if l.name == "" && !l.users.closed {
		return reader
	}
	if u := l.users.byName[l.name]; u != nil && u.missing == "" {
		if l.byName {
			return u
		}
		for i := range u.Secrets {
			if u.Secrets[i].Hash == l.with.Hash { // equal hashes imply equal salts
				u.uses[i].record()
				return u
			}
		}
	}
	return nobody
}

// Name returns the name of the user, or "" if the client is not a user in the tree.
func (l *Login) Name() string {
	if l == nil {
		return ""
	}
	return l.name
}

// Author returns the author of the changes that a client makes: its address, after its name if it
// has one. host is the zero Addr if the client has no IP address.
func (l *Login) Author(host netip.Addr) string {
	switch name := l.Name(); {
	case !host.IsValid():
		return name
	case name == "":
		return host.String()
	default:
		return name + "@" + host.String()
	}
}

// Replaced returns a channel that is closed when the file of the user has changed, or that of its group.
// It is nil if the user has no file.
func (u *User) Replaced() <-chan struct{} {
	if u == nil || u.replaced == nil {
		return nil
	}
	return u.replaced.Done()
}

// AfterReplaced calls f in a goroutine of its own once the channel of Replaced is closed, unless stop is
// called first. stop is nil if the user has no file.
func (u *User) AfterReplaced(f func()) (stop func() bool) {
	if u == nil || u.replaced == nil {
		return nil
	}
	return context.AfterFunc(u.replaced, f)
}
