package rights

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// Right is what a rule allows. A higher one includes the lower ones.
type Right uint8

// The rights.
const (
	None Right = iota
	Read
	Write
)

var rightNames = [...]string{None: "none", Read: "read", Write: "write"}

// String returns the word for a right in a user's file.
func (r Right) String() string { return rightNames[r] }

// ParseRight is the inverse of Right.String.
func ParseRight(word string) (Right, error) {
	if r := slices.Index(rightNames[:], word); r >= 0 {
		return Right(r), nil
	}
	return None, fmt.Errorf("%.40q is not a permission: use read, write or none", word)
}

// Rule gives a right for the paths that it covers.
type Rule struct {
	Right Right
	Glob  store.Glob

	below *Rule // denies the paths below the matches of a denial; nil if Glob needs no such rule
}

// Covers reports whether the rule applies to a path: its glob matches the path or, for a denial, a
// directory above the path.
func (r *Rule) Covers(path string) bool {
	return r.Glob.Match(path) || r.below != nil && r.below.Glob.Match(path)
}

// NewRule returns a rule, or an error if the glob is invalid, is "/", or only matches paths at or below
// ctl.Dir.
func NewRule(r Right, glob string) (Rule, error) {
	g, err := store.CompileGlob(glob)
	if err == nil && (ctl.Contains(glob) || glob == "/") {
		err = fmt.Errorf("%s matches no file to which rules apply: no rule changes what users may do below %s",
			glob, ctl.Dir)
	}
	if err != nil || r != None || strings.HasSuffix(glob, "**") {
		return Rule{Right: r, Glob: g}, err
	}

	const all = "/**"
	for len(glob+all) > store.MaxPath { // a shorter glob denies more, which is the safe side
		glob = glob[:strings.LastIndex(glob, "/")]
	}
	below, err := store.CompileGlob(glob + all)
	return Rule{r, g, &Rule{Right: None, Glob: below}}, err
}

// String returns the rule as a line of a user's file.
func (r Rule) String() string { return r.Right.String() + " " + r.Glob.String() }

// User is a user or a group, with the content of its file. It must not be modified while other
// goroutines use it.
type User struct {
	Name    string
	Admin   bool // may do everything, whatever the rules say
	Secrets []Secret
	Groups  []string // the user's groups, whose rules the user's own rules override
	Rules   []Rule

	Monitor bool                 // may see the cluster's clients and health: see IsMonitor
	AddsUp  bool                 // the order of Groups does not count: see groups.go
	Until   map[string]time.Time // the end of each membership that has a TTL, by the group's name

	Rev int64 // the revision of the file

	joined       []*User            // the groups that JoinGroups has found
	missing      string             // a group that JoinGroups has not found, or ""
	replaced     context.Context    // ends when this version of the user is replaced; nil if it is not in Users
	markReplaced context.CancelFunc // ends replaced
	pace         *Pace              // throttles the user's searches through hidden files

	uses [MaxSecrets]*secretUse // the use of each of Secrets, for a user in a table of Users
}

// Limits of users and their files. Each read checks the rules one by one. A rule takes up to 1 kB
// of memory on each node.
const (
	MaxUsers   = 10_000 // users and groups together
	MaxRules   = 100    // rules per file, not counting those of the user's groups
	MaxGroups  = 8      // groups per user
	MaxSecrets = 2      // secrets per user: the current one, and the next during a rotation
	maxName    = 64
	maxText    = 8000 // bytes per file
)

// Users without a file. They do not change.
var (
	reader = new(User)
	nobody = new(User)
)

// Reader returns the user that stands for all clients that may read everything, except the files of
// users.
func Reader() *User { return reader }

// Nobody returns the user without rights. A client has this user once its own user, one of its groups,
// or the secret that it presented is removed.
func Nobody() *User { return nobody }

// CheckName returns an error unless name is valid for a user. A name has no "@" and no ":", because they
// are the separators in name@address and name:secret. It is not an IP address, because an address alone
// is the author of changes by clients that are not users.
func CheckName(name string) error {
	if !isPlainName(name) {
		return fmt.Errorf("%.80q is not a valid user name: use 1 to %d characters of A-Z a-z 0-9 . - _",
			name, maxName)
	}
	if _, err := netip.ParseAddr(name); err == nil {
		return fmt.Errorf("%s is not a valid user name: changes would look as if a client at that address had made them",
			name)
	}
	return nil
}

// isPlainName reports whether a text can name a user, a group or a secret.
func isPlainName(name string) bool {
	return name != "" && len(name) <= maxName && !strings.Contains(name, "/") && store.IsPlainPath("/"+name)
}

// IsGroup reports whether a name is that of a group, and not of a user.
func IsGroup(name string) bool { return strings.HasPrefix(name, ctl.GroupMark) }

// FilePath returns the path of the file of a user or group.
func FilePath(name string) string { return ctl.Users + "/" + name }

// IsFileOfUser reports whether a path is that of a user's file. The file of a group is not.
func IsFileOfUser(path string) bool {
	name, ok := strings.CutPrefix(path, ctl.Users+"/")
	return ok && !IsGroup(name)
}

// Parse reads the file of a user or group. It accepts empty lines.
func Parse(name string, text []byte) (*User, error) {
	u := &User{Name: name}
	if err := CheckName(strings.TrimPrefix(name, ctl.GroupMark)); err != nil {
		return nil, err
	}
	if len(text) > maxText {
		return nil, fmt.Errorf("the file has more than %d bytes", maxText)
	}

	for number, line := range strings.Split(string(text), "\n") {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if err := u.addLine(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", number+1, err)
		}
	}
	return u, u.checkParts()
}

func (u *User) addLine(line string) error {
	if IsGroup(line) {
		return u.addGroup(line)
	}
	if line == addsUpLine {
		u.AddsUp = true
		return nil
	}
	word, rest, _ := strings.Cut(line, " ")
	switch word {
	case "admin", MonitorWord:
		u.Admin, u.Monitor = u.Admin || word == "admin", u.Monitor || word == MonitorWord
		if rest != "" {
			return fmt.Errorf("unexpected %.40q after the word %s", rest, word)
		}
		return nil
	case "secret":
		s, err := parseSecret(rest)
		u.Secrets = append(u.Secrets, s)
		return err
	}

	right, err := ParseRight(word)
	if err != nil {
		return fmt.Errorf("%.40q is not admin, monitor, secret, read, write or none", word)
	}
	rule, err := NewRule(right, strings.TrimSpace(rest))
	u.Rules = append(u.Rules, rule)
	return err
}

// addGroup reads a line that names a group. Later rules in a user's file override earlier ones, and the
// user's own rules override those of its groups, so the groups must come first.
func (u *User) addGroup(line string) error {
	name, end, hasEnd := strings.Cut(line, untilWord)
	if len(u.Rules) > 0 {
		return fmt.Errorf("the group %.40s follows a rule: list the user's groups before its rules", name)
	}
	if _, hadEnd := u.Until[name]; (hasEnd || hadEnd) && slices.Contains(u.Groups, name) {
		return fmt.Errorf("the group %.40s has an end, and is listed twice", name)
	}
	if hasEnd {
		until, err := time.Parse(time.RFC3339, end)
		if err != nil || until.Unix() <= 0 || until.UTC().Year() > 9999 {
			return fmt.Errorf("%.40q is not a time such as 2030-01-31T18:00:00Z", end)
		}
		u.SetEnd(name, until)
	}
	u.Groups = append(u.Groups, name)
	return CheckName(strings.TrimPrefix(name, ctl.GroupMark))
}

// checkParts returns an error if a parsed user or group has too many rules, groups or secrets, or an
// invalid combination of them.
func (u *User) checkParts() error {
	switch {
	case len(u.Rules) > MaxRules:
		return fmt.Errorf("%d rules, at most %d are allowed", len(u.Rules), MaxRules)
	case IsGroup(u.Name) && (u.Admin || u.AddsUp || len(u.Secrets)+len(u.Groups) > 0):
		return errors.New("a group can have only rules")
	case u.Admin && len(u.Groups) > 0:
		return errors.New("an administrator may do everything, and is in no group")
	case len(u.Groups) > MaxGroups:
		return fmt.Errorf("%d groups, at most %d are allowed", len(u.Groups), MaxGroups)
	case len(u.Secrets) > MaxSecrets:
		return fmt.Errorf("%d secrets, at most %d are allowed", len(u.Secrets), MaxSecrets)
	case len(u.Secrets) == MaxSecrets && u.Secrets[0].ID == u.Secrets[1].ID:
		return errors.New("both secrets have the same id")
	}
	return nil
}

// Text returns the content of the file. Parse returns a user with the same permissions for it.
func (u *User) Text() []byte {
	text := []byte{}
	if u.Admin {
		text = []byte("admin\n")
	}
	for _, s := range u.Secrets {
		text = fmt.Appendln(text, s)
	}
	if u.AddsUp && len(u.Groups) > 1 {
		text = fmt.Appendln(text, addsUpLine)
	}
	for _, group := range u.Groups {
		text = fmt.Appendln(text, u.Membership(group))
	}
	if u.Monitor {
		text = fmt.Appendln(text, MonitorWord)
	}
	for _, r := range u.Rules {
		text = fmt.Appendln(text, r)
	}
	return text
}
