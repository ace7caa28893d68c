package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/textfile"
)

// userChange is a change of a user, with the flags of the verb.
type userChange struct {
	inv        *subcmd.Invocation
	admin      bool
	expose     bool
	place      int
	ttl        time.Duration
	isDryRun   bool
	secretFile string
	saveTo     string
	urls       string
}

const usageOfUser = "usage: doozer user [list [name] | add <name> [<group>]... [monitor] [<permission> <glob>]... | " +
	"rule [<name> [<permission> <glob> | monitor | remove <glob>]] | " +
	"secret <name> [remove [id]] | remove <name> | join <group> <name>... | leave <group> <name>... | " +
	"upgrade [name]... | downgrade]"

func (c *userChange) run(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	c.inv = inv
	if len(args) == 0 {
		args = []string{"list"}
	}
	what, args := args[0], args[1:]
	if err := c.checkFlags(what, args); err != nil {
		return err
	}

	var change func(u *rights.User) error // the action to apply to an existing user or group
	switch {
	case what == "list" && len(args) <= 1:
		return listUsers(ctx, inv, args)
	case what == "add" && len(args) > 0:
		return c.add(ctx, args[0], args[1:])
	case what == "remove" && len(args) == 1:
		return c.remove(ctx, args[0])
	case (what == "join" || what == "leave") && len(args) > 1:
		return c.changeGroup(ctx, args[0], args[1:], what == "join")
	case what == "upgrade":
		return c.upgrade(ctx, args)
	case what == "downgrade" && len(args) == 0:
		return c.downgrade(ctx)
	case what == "rule" && (len(args) == 0 || len(args) == 1 && isOwnAndHidden(ctx, inv, args[0])):
		return printOwnRules(ctx, inv)
	case what == "rule" && len(args) > 3:
		return subcmd.UsageError("there are words after the glob: quote it, so that the shell does not expand it")
	case what == "rule" && len(args) == 1:
		change = func(u *rights.User) error { return printRules(inv, u) }
	case what == "rule" && args[len(args)-1] == rights.MonitorWord && (len(args) == 2 || args[1] == "remove"):
		change = func(u *rights.User) error { return c.setMonitor(ctx, u, len(args) == 2) }
	case what == "rule" && len(args) == 3:
		change = func(u *rights.User) error { return c.changeRule(ctx, u, args[1], args[2]) }
	case what == "secret" && len(args) == 1:
		change = func(u *rights.User) error { return c.addSecret(ctx, u) }
	case what == "secret" && len(args) <= 3 && len(args) > 1 && args[1] == "remove":
		change = func(u *rights.User) error { return c.removeSecret(ctx, u, args[2:]) }
	default:
		return subcmd.UsageError(usageOfUser)
	}

	u, err := readUser(ctx, inv, args[0])
	if err != nil {
		return err
	}
	return change(u)
}

// checkFlags refuses flags that the change would ignore.
func (c *userChange) checkFlags(what string, args []string) error {
	switch {
	case c.admin && what != "add":
		return subcmd.UsageError("-admin is only for user add")
	case c.place != 0 && what == "leave":
		return subcmd.UsageError("groups add up, and have no order: leave out -at")
	case c.place != 0 && what != "join" && (what != "rule" || slices.Index(args, rights.MonitorWord) > 0):
		return subcmd.UsageError("-at is only for user rule with a glob")
	case c.ttl != 0 && what != "join":
		return subcmd.UsageError("-ttl is only for user join")
	case c.isDryRun && what != "upgrade" && what != "downgrade":
		return subcmd.UsageError("-dry-run is only for user upgrade and user downgrade")
	case c.secretFile != "" && what != "add" && what != "secret":
		return subcmd.UsageError("-secret is only for user add and user secret")
	case c.saveTo != "" && what != "add" && (what != "secret" || len(args) > 1):
		return subcmd.UsageError("-save is only for a new secret: user add, or user secret <name>")
	case c.saveTo == "-" && c.inv.Format == subcmd.InJSON:
		return subcmd.UsageError("-save - prints a client file, which is not JSON")
	case c.urls != "" && c.saveTo == "":
		return subcmd.UsageError("-urls needs -save")
	}
	return nil
}

// add creates a user or group. words lists its groups first, and then its rules as pairs of a permission
// and a glob. The word monitor can stand anywhere.
func (c *userChange) add(ctx context.Context, name string, words []string) error {
	if err := checkUserName(name); err != nil {
		return err
	}
	u := &rights.User{Name: name, Admin: c.admin, Monitor: slices.Contains(words, rights.MonitorWord)}
	words = slices.DeleteFunc(slices.Clone(words), func(word string) bool { return word == rights.MonitorWord })
	for ; len(words) > 0 && rights.IsGroup(words[0]); words = words[1:] {
		if _, err := readUser(ctx, c.inv, words[0]); err != nil {
			return err
		}
		u.Groups = append(u.Groups, words[0])
	}
	if len(words)%2 != 0 {
		return subcmd.UsageError("each rule is a permission and a glob, in quotes, as in: read '/app/**'")
	}
	for pair := range slices.Chunk(words, 2) {
		r, err := parseRule(pair[0], pair[1])
		if err != nil {
			return err
		}
		u.Rules = append(u.Rules, r)
	}
	if c.admin && (len(u.Rules) > 0 || u.Monitor) {
		return errAdminRules
	}

	if rights.IsGroup(name) && c.secretFile+c.saveTo != "" {
		return errGroupSecret
	}
	if stored, err := readUser(ctx, c.inv, name); err == nil {
		return c.repeatAdd(ctx, u, stored)
	} else if !errors.Is(err, client.ErrNoEnt) {
		return err
	}
	for _, r := range u.Rules {
		if err := c.checkGrant(ctx, r); err != nil {
			return err
		}
	}

	if !rights.IsGroup(name) {
		if err := c.addSecret(ctx, u); err != nil {
			return err
		}
	} else {
		if err := c.saveChecked(ctx, u); err != nil {
			return err
		}
		printRules(c.inv, u)
	}
	for _, r := range u.Rules {
		c.warnOfMissingFile(ctx, r)
	}
	return nil
}

// parseRule returns the rule that two arguments describe.
func parseRule(right, glob string) (rights.Rule, error) {
	r, err := rights.ParseRight(right)
	if err != nil {
		return rights.Rule{}, subcmd.UsageError(err.Error())
	}
	if dir, ok := strings.CutSuffix(glob, "/"); ok {
		return rights.Rule{}, cli.Usagef("%s ends with a slash: write '%s/**' for all files below it", glob, dir)
	}
	rule, err := rights.NewRule(r, glob)
	if err != nil {
		return rights.Rule{}, subcmd.UsageError(err.Error())
	}
	return rule, nil
}

// checkGrant refuses a new rule that allows nothing, because its path is a directory.
func (c *userChange) checkGrant(ctx context.Context, r rights.Rule) error {
	if c.inv.Force || !c.grantsFileAt(ctx, r, client.Dir) {
		return nil
	}
	return cli.Usagef("%[1]s is a directory, and the rule would allow no file below it: write '%[1]s/**', "+
		"or add -f if a file is meant", r.Glob)
}

// changeRule adds a rule, or removes the one with the glob if right is the word remove. A rule that the
// user has already keeps its place, unless -at names another one.
func (c *userChange) changeRule(ctx context.Context, u *rights.User, right, glob string) error {
	others := slices.DeleteFunc(slices.Clone(u.Rules), func(r rights.Rule) bool { return r.Glob.String() == glob })
	var rule rights.Rule
	switch {
	case right != "remove":
		var err error
		if rule, err = parseRule(right, glob); err != nil {
			return err
		}
		if present := placeOf(u, rule); present == 0 {
			if err := c.checkGrant(ctx, rule); err != nil {
				return err
			}
		} else if c.place == 0 || c.place == present {
			if c.place == 0 && present < len(u.Rules) {
				c.inv.Report("%s has this rule already, and it stays at position %d: -at moves it", u.Name, present)
			}
			return printRules(c.inv, u)
		}
		place := cmp.Or(c.place, len(others)+1) - 1
		if place < 0 || place > len(others) {
			return cli.Usagef("invalid -at %d: use a position from 1 to %d", c.place, len(others)+1)
		}
		others = slices.Insert(others, place, rule)
	case len(others) == len(u.Rules):
		return fmt.Errorf(`%s has no rule for %s ("doozer user rule %s" prints all): %w`,
			u.Name, glob, u.Name, client.ErrNoEnt)
	}

	if u.Rules = others; len(u.Rules) > rights.MaxRules {
		return cli.Usagef("a %s has at most %d rules", kindOfUser(u.Name), rights.MaxRules)
	}
	if err := c.saveChecked(ctx, u); err != nil {
		return err
	}
	c.warnOfMissingFile(ctx, rule)
	return printRules(c.inv, u)
}

var errAdminRules = subcmd.UsageError("an administrator may do everything, and has no rules")

// setMonitor gives the permission monitor to a user or group, or takes it away.
func (c *userChange) setMonitor(ctx context.Context, u *rights.User, is bool) error {
	switch {
	case is && u.Admin:
		return errAdminRules
	case !is && !u.Monitor:
		return fmt.Errorf(`%s has no rule monitor ("doozer user rule %[1]s" prints all): %w`, u.Name, client.ErrNoEnt)
	case is != u.Monitor:
		u.Monitor = is
		if err := c.save(ctx, u, nil); err != nil {
			return err
		}
	}
	return printRules(c.inv, u)
}

// placeOf returns the position of a rule among those of a user, from 1. It returns 0 if the user lacks the
// rule, or if a later rule with the same glob replaces it.
func placeOf(u *rights.User, rule rights.Rule) int {
	for i, r := range slices.Backward(u.Rules) {
		if r.String() == rule.String() {
			return i + 1
		} else if r.Glob.String() == rule.Glob.String() {
			break
		}
	}
	return 0
}

// grantsFileAt reports whether a rule allows a single path, which has the revision rev.
func (c *userChange) grantsFileAt(ctx context.Context, r rights.Rule, rev int64) bool {
	if r.Right == rights.None {
		return false
	}
	path, isSingle := r.Glob.Path()
	if !isSingle {
		return false
	}
	_, now, err := c.inv.Client.Stat(ctx, path)
	return err == nil && now == rev
}

// warnOfMissingFile prints a warning if a rule allows a single path that may become a directory.
func (c *userChange) warnOfMissingFile(ctx context.Context, r rights.Rule) {
	if c.grantsFileAt(ctx, r, client.Missing) {
		c.inv.Warn("there is no file %[1]s yet. If it is to be a directory or a lock, write '%[1]s/**'", r.Glob)
	}
}

// removeSecret removes the secret with the id in args, or the older one. A user without secrets
// could not log in, so the last one stays.
func (c *userChange) removeSecret(ctx context.Context, u *rights.User, args []string) error {
	if len(u.Secrets) < 2 {
		return subcmd.Mismatchf(`this is the only secret of %s: first add another one with "doozer user secret %s", or remove the user`,
			u.Name, u.Name)
	}

	i := 0
	if len(args) > 0 {
		if i = slices.IndexFunc(u.Secrets, func(s rights.Secret) bool { return s.ID == args[0] }); i < 0 {
			return fmt.Errorf("%s has no secret with the id %s, only %s and %s: %w",
				u.Name, args[0], u.Secrets[0].ID, u.Secrets[1].ID, client.ErrNoEnt)
		}
	}

	if err := c.confirmRemoval(ctx, u, i); err != nil {
		return err
	}
	removed := u.Secrets[i].ID
	u.Secrets = slices.Delete(u.Secrets, i, i+1)
	if err := c.save(ctx, u, nil); err != nil {
		return err
	}
	return c.inv.PrintLine(newUserInfo(u), "removed the secret %s of %s; %s is valid", removed, u.Name, u.Secrets[0].ID)
}

func (c *userChange) remove(ctx context.Context, name string) error {
	path := rights.FilePath(name)
	u, err := readUser(ctx, c.inv, name)
	switch {
	case errors.As(err, new(validate.Error)): // an invalid file grants nothing, and can be removed, too
		u = &rights.User{Name: name}
		_, u.Rev, err = c.inv.Client.Get(ctx, path)
	case err == nil && rights.IsGroup(name):
		err = c.checkUnused(ctx, name)
	}
	if err != nil {
		return err
	}

	if err := c.inv.Writer().Del(ctx, path, u.Rev); err != nil {
		return changedMeanwhile(name, err)
	}
	if !rights.IsGroup(name) {
		warnOfSessions(ctx, c.inv, name)
	}
	return c.inv.PrintLine(newUserInfo(u),
		"removed %s. To undo this soon: doozer get -o raw -r %d %s | doozer set %s 0", name, u.Rev, path, path)
}

var errGroupSecret = subcmd.UsageError("a group has no secret: its users have their own")

// addSecret gives a new secret to a user, and saves the user.
func (c *userChange) addSecret(ctx context.Context, u *rights.User) error {
	if rights.IsGroup(u.Name) {
		return errGroupSecret
	}
	plain, err := c.newSecret(ctx)
	if err != nil {
		return err
	}
	if i := indexOfSecret(u, plain); i >= 0 { // the command is repeated with the same -secret
		return c.deliverSecret(ctx, u, u.Secrets[i].ID, plain, func() error { return nil })
	}
	if len(u.Secrets) == rights.MaxSecrets {
		return c.refuseThirdSecret(ctx, u)
	}

	entry, err := rights.NewSecret(newSecretID(u, time.Now()), plain)
	if err != nil {
		return validate.Error(err.Error())
	}
	u.Secrets = append(u.Secrets, entry)
	return c.deliverSecret(ctx, u, entry.ID, plain, func() error { return c.saveChecked(ctx, u) })
}

// deliverSecret calls saveUser, and prints a secret of the user, or with -save puts it into a client file.
func (c *userChange) deliverSecret(ctx context.Context, u *rights.User, id, plain string, saveUser func() error) error {
	if c.saveTo != "" {
		err := c.saveWithClientFile(ctx, u.Name+":"+plain, saveUser)
		if err != nil || c.saveTo == "-" {
			return c.explainLostSecret(u, err)
		}
		return c.inv.PrintLine(newUserInfo(u), "wrote the client file of %s to %s", u.Name, c.saveTo)
	}
	if err := saveUser(); err != nil {
		return c.explainLostSecret(u, err)
	}
	object := struct {
		User   string `json:"user"`
		ID     string `json:"id"`
		Secret string `json:"secret"`
	}{u.Name, id, plain}
	return c.inv.PrintLine(object, "%s:%s", u.Name, plain)
}

// explainLostSecret adds the next step to err if the cluster may have stored a secret of which no file has
// a copy. It returns other errors unchanged.
func (c *userChange) explainLostSecret(u *rights.User, err error) error {
	hasCopy := c.secretFile != "" || c.saveTo != "" && c.saveTo != "-"
	if hasCopy || !errors.Is(err, client.ErrOutcomeUnknown) {
		return err
	}
	return fmt.Errorf(`%[1]w; if "doozer user list %[2]s" shows the secret %[3]s, that secret is lost: `+
		`"doozer user secret %[2]s" adds another one, and "doozer user secret %[2]s remove %[3]s" removes it`,
		err, u.Name, u.Secrets[len(u.Secrets)-1].ID)
}

// newSecret returns a random secret, or the one in the file of -secret.
func (c *userChange) newSecret(ctx context.Context) (string, error) {
	if c.secretFile == "" {
		return rand.Text(), nil
	}
	var from io.ReadCloser
	if c.secretFile == "-" {
		from = c.inv.ReadStdin(ctx)
	} else {
		from = subcmd.OpenFile(ctx, c.secretFile)
	}
	defer from.Close()

	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(from), 4096))
	if err != nil {
		return "", err
	}

	plain := textfile.Value(string(text)) // trim the text as programs do when they read a secret file
	if strings.ContainsAny(plain, "\r\n\x00") {
		return "", validate.Error("a secret is one line of text")
	}
	return plain, nil
}

// newSecretID returns a name for the next secret of a user: the date, so that people see how old
// each secret is.
func newSecretID(u *rights.User, now time.Time) string {
	id := now.UTC().Format(time.DateOnly)
	if slices.ContainsFunc(u.Secrets, func(s rights.Secret) bool { return s.ID == id }) {
		id += now.UTC().Format("T15.04.05")
	}
	return id
}
