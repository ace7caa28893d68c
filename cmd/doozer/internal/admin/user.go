package admin

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
)

// UserVerb is "doozer user".
var UserVerb = subcmd.Verb{
	Name: "user", Args: "[<change> <name> ...]", Max: -1, Formats: "json", Durable: true,
	Force: "do not ask, or allow a directory's path",
	Brief: "manage users, groups and permissions",
	Help: `Manages users and access rules (ACLs). Needs an administrator or
DOOZER_RWSECRET, except for your own rules. Changes apply at once, also to open
connections:

  user add <name> [<group>]... [monitor] [<permission> <glob>]...
      create a user, and print its name and secret, only this once
  user rule <name> [<permission> <glob> | monitor]
      add a rule, and print all. The last matching rule wins. A rule that
      exists keeps its place, unless -at moves it
  user rule <name> remove <glob> | remove monitor
      remove a rule
  user rule
      print your own rules, with those of your groups
  user secret <name>
      add a second secret, and print it
  user secret <name> remove [id]
      remove that secret, or the older one. Asks first if it is in use
  user remove <name>
      remove the user, and end its watches. Its sessions end with their leases
  user list [name]
      list all users and groups, or one
  user join <group> <name>..., user leave <group> <name>...
      add users to a group, with -ttl for a limited time, or remove them
  user upgrade [name]...
      let the groups of users add up that still apply in their order
  user downgrade
      remove all that nodes of the previous release cannot read

<permission> is read, write (which includes read) or none. The default is none.
A denial (none) also covers all below its path. Quote globs. monitor shows the
cluster's clients, health and metrics, and no file. -save writes a client file,
which is all that a program needs:

    $ doozer user add deploy read '/app/**' write '/app/web/**' -save deploy
    $ doozer user rule deploy none '/app/web/keys/**'
    1  read /app/**
    2  write /app/web/**
    3  none /app/web/keys/**
    $ DOOZER_CLIENT_FILE=deploy doozer get /app/web/port

A group (role) shares rules among users. A group's name begins with @, and works
with add, rule, list and remove:

    $ doozer user add @web read '/web/**'
    $ doozer user add web1 @web write '/web/1/**' -save web1

- Groups add up: a denial wins, and otherwise the highest permission. The user's
  own rules override its groups.
- upgrade and downgrade print each permission that would change, and ask.
- Exit status 5: a wider rule would lift a denial, and -expose is not given. Or
  the secret to remove is in use: a client is connected with it, or it is the
  one that was used last.
- add is safe to repeat for a group, and for a user with -save or -secret: it
  changes nothing, and later rules stay. It exits with 5 if the user lacks one
  of the rules or that secret. A random secret is never printed again.
- If a group is missing, its users can do nothing.
- To rotate a secret, add a second one, deploy it, and remove the older one.
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var c userChange
		fs.BoolVar(&c.admin, "admin", false, "with add: grant all permissions")
		fs.BoolVar(&c.expose, "expose", false, "make the change even if it lifts a denial")
		fs.IntVar(&c.place, "at", 0, "with rule: the `position` of the rule, from 1 (default: the last)")
		fs.Var(subcmd.LimitFlag(&c.ttl), "ttl", "with join: end the membership after this `time`, as in 8h")
		fs.BoolVar(&c.isDryRun, "dry-run", false, "with upgrade and downgrade: print the differences, and change nothing")
		fs.StringVar(&c.secretFile, "secret", "",
			"with add and secret: read the secret from this `file`, or - for standard input (default: random)")
		fs.StringVar(&c.saveTo, "save", "",
			"with add and secret: write a new client `file` with the addresses, the CA and the secret; -: print it")
		fs.StringVar(&c.urls, "urls", "",
			"with -save: the nodes' HTTP `URLs`, for Python and TypeScript (default: those of your file, updated)")
		return c.run
	},
	Complete: completeUser,
}

func completeUser(c *subcmd.Completing, args []string, word string) []string {
	rules := []string{"none", "read", "write"}
	groups := func() []string {
		return slices.DeleteFunc(userOrGroup(c, word), func(name string) bool { return !rights.IsGroup(name) })
	}
	switch {
	case len(args) == 0:
		return []string{"add", "downgrade", "join", "leave", "list", "remove", "rule", "secret", "upgrade"}
	case len(args) == 1 && (args[0] == "join" || args[0] == "leave"):
		return groups()
	case args[0] == "downgrade":
		return nil
	case args[0] == "join", args[0] == "leave", args[0] == "upgrade":
		return slices.DeleteFunc(userOrGroup(c, word), rights.IsGroup)
	case len(args) == 1 && args[0] != "add":
		return userOrGroup(c, word)
	case len(args) == 2 && args[0] == "secret":
		return []string{"remove"}
	case args[0] == "rule" && len(args) == 2:
		return append(rules, rights.MonitorWord, "remove")
	case args[0] == "rule" && len(args) == 3, args[0] == "add" && slices.Contains(rules, args[len(args)-1]):
		return subcmd.TreePath(c, word)
	case args[0] == "add" && len(args) > 1:
		return append(rules, groups()...)
	}
	return nil
}

// userOrGroup returns the names of the users and groups that begin with word.
func userOrGroup(c *subcmd.Completing, word string) (list []string) {
	c.AskCluster(func(ctx context.Context, cl *client.Client) { list = subcmd.NamesIn(ctx, cl, ctl.Users, word) })
	return list
}

// readUser returns a user or group, whose Rev is the revision of its file.
func readUser(ctx context.Context, inv *subcmd.Invocation, name string) (*rights.User, error) {
	if err := checkUserName(name); err != nil {
		return nil, err
	}
	text, rev, err := inv.Client.Get(ctx, rights.FilePath(name))
	if err != nil {
		return nil, err
	}
	if rev == client.Missing {
		return nil, fmt.Errorf(`there is no %s %s ("doozer user list" names all): %w`,
			kindOfUser(name), name, client.ErrNoEnt)
	}
	return parseUser(name, text, rev)
}

func checkUserName(name string) error {
	if err := rights.CheckName(strings.TrimPrefix(name, ctl.GroupMark)); err != nil {
		return subcmd.UsageError(err.Error())
	}
	return nil
}

// parseUser reads the content of a user's file.
func parseUser(name string, text []byte, rev int64) (*rights.User, error) {
	u, err := rights.Parse(name, text)
	if err != nil {
		return nil, validate.Errorf("%s: %v. Until the file is corrected or deleted, the %s has no permissions",
			rights.FilePath(name), err, kindOfUser(name))
	}
	u.Rev = rev
	return u, nil
}

// userInfo is the JSON object for a user or group.
type userInfo struct {
	User    string   `json:"user"`
	Admin   bool     `json:"admin,omitempty"`
	Secrets []string `json:"secrets"`           // the ids of the secrets
	Groups  []string `json:"groups,omitempty"`  // the user's own rules override these groups
	Missing string   `json:"missing,omitempty"` // a group that does not exist, so the user can do nothing
	Rules   []string `json:"rules"`

	Monitor bool                 `json:"monitor,omitempty"`
	Until   map[string]time.Time `json:"until,omitempty"`   // the end of each membership with a TTL, by the group
	Ordered bool                 `json:"ordered,omitempty"` // in a list: the user awaits "doozer user upgrade"
}

func newUserInfo(u *rights.User) userInfo {
	info := userInfo{
		User:    u.Name,
		Admin:   u.Admin,
		Secrets: []string{},
		Groups:  u.Groups,
		Missing: u.MissingGroup(),
		Rules:   u.RuleTexts(),
		Monitor: u.Monitor,
		Until:   u.Until,
	}

	for _, s := range u.Secrets {
		info.Secrets = append(info.Secrets, s.ID)
	}
	return info
}

// linesBeforeRules returns the user's groups with their ends, and the word monitor if the user has it.
func linesBeforeRules(u *rights.User) (lines []string) {
	for _, group := range u.Groups {
		lines = append(lines, u.Membership(group))
	}
	if u.Monitor {
		lines = append(lines, rights.MonitorWord)
	}
	return lines
}

// listUsers prints one user, one group with its users, or all.
func listUsers(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	var users []*rights.User
	var err error
	switch {
	case len(args) == 0:
		users, err = readAllUsers(ctx, inv)
	case rights.IsGroup(args[0]):
		users, err = readGroup(ctx, inv, args[0])
	default:
		var u *rights.User
		u, err = readJoined(ctx, inv, args[0])
		users = append(users, u)
	}

	if errors.Is(err, client.ErrPermission) {
		return fmt.Errorf(`%w. Only administrators list users: "doozer user rule" prints your own rules`, err)
	} else if err != nil {
		return err
	}
	ordered, err := findOrdered(ctx, inv, users)
	if err != nil {
		return err
	}
	defer reportOrdered(inv, ordered)

	t := inv.NewTable("USER", "SECRETS", "RULES")
	for _, u := range users {
		info := newUserInfo(u)
		_, info.Ordered = slices.BinarySearch(ordered, u.Name)

		rules := slices.Concat(linesBeforeRules(u), info.Rules)
		switch {
		case u.Admin:
			rules = []string{"administrator"}
		case info.Missing != "":
			rules = []string{withoutGroup(u)}
		}
		t.AddRow(info, u.Name, strings.Join(info.Secrets, ","), strings.Join(rules, ", "))
	}
	t.Print()
	return nil
}

// printRules prints the groups and rules of a user.
func printRules(inv *subcmd.Invocation, u *rights.User) error {
	if inv.Format == subcmd.InJSON {
		return inv.PrintJSON(newUserInfo(u))
	}
	for _, line := range linesBeforeRules(u) {
		fmt.Fprintln(inv.Out, line)
	}
	for i, r := range u.Rules {
		fmt.Fprintf(inv.Out, "%d  %s\n", i+1, r)
	}
	return nil
}

// kindOfUser returns "group" or "user", depending on the name.
func kindOfUser(name string) string {
	if rights.IsGroup(name) {
		return "group"
	}
	return "user"
}

// withoutGroup says why a user with a missing group can do nothing.
func withoutGroup(u *rights.User) string {
	return fmt.Sprintf("there is no group %s, so %s can do nothing", u.MissingGroup(), u.Name)
}

// readAllUsers returns all users and groups. The users have the rules of their groups.
func readAllUsers(ctx context.Context, inv *subcmd.Invocation) (users []*rights.User, err error) {
	groups := make(map[string]*rights.User)
	for f, err := range inv.Client.Walk(ctx, rights.FilePath("*")) {
		if err != nil {
			return nil, err
		}
		u, err := parseUser(strings.TrimPrefix(f.Path, ctl.Users+"/"), f.Value, f.Rev)
		if err != nil {
			return nil, err
		}
		if rights.IsGroup(u.Name) {
			groups[u.Name] = u
		}
		users = append(users, u)
	}

	for _, u := range users {
		u.JoinGroups(func(name string) *rights.User { return groups[name] })
	}
	return users, nil
}

// readJoined returns a user with the rules of its groups.
func readJoined(ctx context.Context, inv *subcmd.Invocation, name string) (*rights.User, error) {
	u, err := readUser(ctx, inv, name)
	if err != nil {
		return nil, err
	}

	u.JoinGroups(func(name string) (group *rights.User) {
		group, err = readUser(ctx, inv, name)
		return group
	})
	if errors.Is(err, client.ErrNoEnt) { // a missing group is not an error: u.MissingGroup reports it
		return u, nil
	}
	return u, err
}

// readGroup returns a group, and then the users in it.
func readGroup(ctx context.Context, inv *subcmd.Invocation, name string) ([]*rights.User, error) {
	group, err := readUser(ctx, inv, name)
	if err != nil {
		return nil, err
	}
	users, err := readAllUsers(ctx, inv)
	if err != nil {
		return nil, err
	}
	users = slices.DeleteFunc(users, func(u *rights.User) bool { return !slices.Contains(u.Groups, name) })
	return slices.Insert(users, 0, group), nil
}

// CanVerb is "doozer can".
var CanVerb = subcmd.Verb{
	Name: "can", Args: "[user] <permission> <path>", Min: 2, Max: 3, Formats: "json",
	Brief: "check a user's permission",
	Help: `Says whether a user may read or write a path, and which rule decides. The file
need not exist.

    $ doozer can deploy write /app/web/port
    yes: rule 2 is "write /app/web/**"
    $ doozer can deploy read /app/web/keys/tls
    no: rule 3 is "none /app/web/keys/**"

- Without a user, it answers for you. Only administrators can ask about others,
  and see the rule. For anyone else, a "no" is a refusal in the audit log.
- Exit status 1: no.
`,
	Run:      printCan,
	Complete: completeCan,
}

func completeCan(c *subcmd.Completing, args []string, word string) []string {
	needs := []string{"read", "write"}
	switch {
	case len(args) == 0:
		return append(userOrGroup(c, word), needs...)
	case slices.Contains(needs, args[len(args)-1]):
		return subcmd.TreePath(c, word)
	case len(args) == 1:
		return needs
	}
	return nil
}

// errMayNot ends "doozer can" with its exit status, after the answer was printed.
var errMayNot = subcmd.ExitError{Status: 1, Err: errors.New("")}

func printCan(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	isNamed, name := len(args) == 3, inv.LoginName()
	if isNamed {
		name, args = args[0], args[1:]
	}
	need, err := rights.ParseRight(args[0])
	if err != nil || need == rights.None {
		return cli.Usagef("invalid permission %.40q: use read or write", args[0])
	}
	path := subcmd.TrimSlash(args[1])
	if err := validate.Path(path, false); err != nil {
		return err
	}

	if !isNamed || name != "" && name == inv.LoginName() {
		has, err := own.Rights(ctx, inv.Client)
		if err != nil {
			return err
		}
		if !isNamed || has != proto.RightsAdmin {
			return printOwnRight(ctx, inv, has, need, path)
		}
	}
	u, err := readJoined(ctx, inv, name)
	if err != nil {
		return err
	}
	d := newDecision(u, need, path)
	return d.print(inv, d.explain(u))
}

// printOwnRight prints whether the current user has a permission for a path. The node decides.
func printOwnRight(
	ctx context.Context, inv *subcmd.Invocation, has proto.Rights, need rights.Right, path string,
) (err error) {
	d := &decision{User: inv.LoginName(), Right: need.String(), Path: path}
	switch {
	case has == proto.RightsAdmin:
		d.May = true
		return d.print(inv, "you are an administrator")
	case need == rights.Read:
		d.May, err = own.MayRead(ctx, inv.Client, path)
	case has == proto.RightsRules:
		var writable int
		writable, err = own.CountWritable(ctx, inv.Client, false, path)
		d.May = writable > 0
	}
	if err != nil {
		return err
	}
	if has != proto.RightsRules {
		return d.print(inv, "you have read-only access")
	}
	return d.print(inv, `by your rules, which "doozer user rule" prints`)
}

// print prints the answer with its reason, and returns errMayNot for a no.
func (d *decision) print(inv *subcmd.Invocation, reason string) error {
	inv.PrintLine(d, "%s: %s", yesOrNo(d.May), reason)
	if !d.May {
		return errMayNot
	}
	return nil
}

// decision is the JSON object for the answer about a path.
type decision struct {
	User    string `json:"user"`
	Right   string `json:"right"`
	Path    string `json:"path"`
	May     bool   `json:"may"`
	Group   string `json:"group,omitempty"`  // the group that has the rule that decides
	Number  int    `json:"number,omitempty"` // the position of the deciding rule, from 1
	Rule    string `json:"rule,omitempty"`
	Missing string `json:"missing,omitempty"` // a group that does not exist, so the user can do nothing
}

func newDecision(u *rights.User, need rights.Right, path string) *decision {
	d := &decision{User: u.Name, Right: need.String(), Path: path, Missing: u.MissingGroup()}
	if d.Missing != "" {
		return d
	}
	var rule *rights.Rule
	if d.May, rule = u.May(need, path); rule != nil {
		var owner *rights.User
		if owner, d.Number = u.FindRule(rule); owner != u {
			d.Group = owner.Name
		}
		d.Rule = rule.String()
	}
	return d
}

// explain returns the reason for the decision, such as the matching rule.
func (d *decision) explain(u *rights.User) string {
	switch {
	case d.Missing != "":
		return withoutGroup(u)
	case d.Group != "":
		return fmt.Sprintf("rule %d of %s is %q", d.Number, d.Group, d.Rule)
	case d.Rule != "":
		return fmt.Sprintf("rule %d is %q", d.Number, d.Rule)
	case u.Admin:
		return u.Name + " is an administrator"
	case ctl.Contains(d.Path):
		return "below " + ctl.Dir + ", no rule matches: users read there what clients need"
	case u.Below(d.Path) != rights.Nowhere:
		return "no rule matches " + d.Path + ", but there may be files below it that the user sees"
	}
	return "no rule matches " + d.Path
}
