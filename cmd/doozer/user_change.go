package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/textfile"
)

// userChange is a change of a user, with the flags of the verb.
type userChange struct {
	inv        *invocation
	admin      bool
	place      int
	secretFile string
}

const usageOfUser = "usage: doozer user [list [name] | add <name> [<group>]... [<right> <glob>]... | rule <name> [<right> <glob> | remove <glob>] | " +
	"secret <name> [remove [id]] | remove <name> | join <group> <name>... | leave <group> <name>...]"

func (c *userChange) run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		args = []string{"list"}
	}
	if err := c.checkFlags(args[0]); err != nil {
		return err
	}
	what, args := args[0], args[1:]
	switch {
	case what == "list" && len(args) <= 1:
		return c.inv.listUsers(ctx, args)
	case what == "add" && len(args) > 0:
		return c.add(ctx, args[0], args[1:])
	case what == "rule" && len(args) == 1:
		u, err := c.inv.readUser(ctx, args[0])
		if err != nil {
			return err
		}
		return c.inv.printRules(u)
	case what == "rule" && len(args) == 3:
		return c.changeRule(ctx, args[0], args[1], args[2])
	case what == "rule" && len(args) > 3:
		return usageError("there are words after the glob: quote it, so that the shell does not replace it by files of this machine")
	case what == "secret" && len(args) == 1:
		return c.addSecret(ctx, args[0])
	case what == "secret" && len(args) <= 3 && len(args) > 1 && args[1] == "remove":
		return c.removeSecret(ctx, args[0], args[2:])
	case what == "remove" && len(args) == 1:
		return c.remove(ctx, args[0])
	case (what == "join" || what == "leave") && len(args) > 1:
		return c.changeGroup(ctx, args[0], args[1:], what == "join")
	}
	return usageError(usageOfUser)
}

// checkFlags refuses flags that the change would ignore.
func (c *userChange) checkFlags(what string) error {
	switch {
	case c.admin && what != "add":
		return usageError("-admin is for user add")
	case c.place != 0 && what != "rule":
		return usageError("-at is for user rule")
	case c.secretFile != "" && what != "add" && what != "secret":
		return usageError("-secret is for user add and user secret")
	}
	return nil
}

// add creates a user or group with words that name its groups, and then its rules, each of which is two words.
func (c *userChange) add(ctx context.Context, name string, words []string) error {
	if err := checkUserName(name); err != nil {
		return err
	}
	u := &rights.User{Name: name, Admin: c.admin}
	for ; len(words) > 0 && rights.IsGroup(words[0]); words = words[1:] {
		if _, err := c.inv.readUser(ctx, words[0]); err != nil {
			return err
		}
		u.Groups = append(u.Groups, words[0])
	}
	if len(words)%2 != 0 {
		return usageError("each rule is a right and a glob, in quotes, as in: read '/app/**'")
	}
	for pair := range slices.Chunk(words, 2) {
		r, err := parseRule(pair[0], pair[1])
		if err != nil {
			return err
		}
		u.Rules = append(u.Rules, r)
	}
	if c.admin && len(u.Rules) > 0 {
		return usageError("an administrator may do everything, and has no rules")
	}
	if err := c.saveNew(ctx, u); err != nil {
		return err
	}
	for _, r := range u.Rules {
		c.warnOfGlob(ctx, r.Glob.String())
	}
	return nil
}

// saveNew saves a new user with a secret, or a new group, which has none.
func (c *userChange) saveNew(ctx context.Context, u *rights.User) error {
	if !rights.IsGroup(u.Name) {
		return c.saveWithSecret(ctx, u)
	}
	if c.secretFile != "" {
		return usageError("a group has no secret: its users have their own")
	}
	if err := c.save(ctx, u); err != nil {
		return err
	}
	return c.inv.printRules(u)
}

func parseRule(right, glob string) (rights.Rule, error) {
	r, err := rights.ParseRight(right)
	if err != nil {
		return rights.Rule{}, usageError(err.Error())
	}
	if dir, ok := strings.CutSuffix(glob, "/"); ok {
		return rights.Rule{}, usageError(fmt.Sprintf("%s ends with a slash: write '%s/**' for all files below it", glob, dir))
	}
	rule, err := rights.NewRule(r, glob)
	if err != nil {
		return rights.Rule{}, usageError(err.Error())
	}
	return rule, nil
}

// changeRule adds a rule, or removes the one with the glob if right is the word remove.
func (c *userChange) changeRule(ctx context.Context, name, right, glob string) error {
	u, err := c.inv.readUser(ctx, name)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(slices.Clone(u.Rules), func(r rights.Rule) bool { return r.Glob.String() == glob })
	switch {
	case right != "remove":
		rule, err := parseRule(right, glob)
		if err != nil {
			return err
		}
		place := len(others)
		if c.place != 0 {
			place = c.place - 1
		}
		if place < 0 || place > len(others) {
			return usageError(fmt.Sprintf("-at %d is no place among the rules: that is from 1 to %d", c.place, len(others)+1))
		}
		others = slices.Insert(others, place, rule)
	case len(others) == len(u.Rules):
		return fmt.Errorf(`%s has no rule for %s ("doozer user rule %s" prints all): %w`, name, glob, name, client.ErrNoEnt)
	}
	if u.Rules = others; len(u.Rules) > rights.MaxRules {
		return usageError(fmt.Sprintf("a %s has at most %d rules", kindOfUser(name), rights.MaxRules))
	}
	if err := c.save(ctx, u); err != nil {
		return err
	}
	if right != "remove" {
		c.warnOfGlob(ctx, glob)
	}
	return c.inv.printRules(u)
}

// warnOfGlob prints a warning if a rule probably matches less than its author thinks: its glob is the path of a directory, or has several
// paths.
func (c *userChange) warnOfGlob(ctx context.Context, glob string) {
	warn := func(format string) { fmt.Fprintf(c.inv.errs, "doozer: warning: "+format+"\n", glob) }
	if strings.Contains(glob, ",/") {
		warn("%s is one glob, with a comma in it: add a rule for each path")
	}
	if strings.ContainsAny(glob, "*?") {
		return
	}
	_, rev, err := c.inv.client.Stat(ctx, glob)
	switch {
	case err == nil && rev == client.Dir:
		warn("%[1]s is a directory, and a rule for it matches no file below it: did you mean '%[1]s/**'?")
	case err == nil && rev == client.Missing:
		warn("there is no file %[1]s yet. If it is to be a directory or a lock, write '%[1]s/**'")
	}
}

func (c *userChange) addSecret(ctx context.Context, name string) error {
	u, err := c.inv.readUser(ctx, name)
	if err != nil {
		return err
	}
	if rights.IsGroup(name) {
		return usageError("a group has no secret: its users have their own")
	}
	if len(u.Secrets) == rights.MaxSecrets {
		return mismatchError(fmt.Sprintf(`%s has %d secrets, %s and %s: first remove the older one with "doozer user secret %s remove"`,
			name, len(u.Secrets), u.Secrets[0].ID, u.Secrets[1].ID, name))
	}
	return c.saveWithSecret(ctx, u)
}

// removeSecret removes the secret with the id in args, or the older one. A user without secrets could not log in, so the last one
// stays.
func (c *userChange) removeSecret(ctx context.Context, name string, args []string) error {
	u, err := c.inv.readUser(ctx, name)
	if err != nil {
		return err
	}
	if len(u.Secrets) < 2 {
		return mismatchError(fmt.Sprintf(`this is the only secret of %s: first add another one with "doozer user secret %s", or remove the user`, name, name))
	}
	i := 0
	if len(args) > 0 {
		if i = slices.IndexFunc(u.Secrets, func(s rights.Secret) bool { return s.ID == args[0] }); i < 0 {
			return fmt.Errorf("%s has no secret %s, but %s and %s: %w", name, args[0], u.Secrets[0].ID, u.Secrets[1].ID, client.ErrNoEnt)
		}
	}
	removed := u.Secrets[i].ID
	u.Secrets = slices.Delete(u.Secrets, i, i+1)
	if err := c.save(ctx, u); err != nil {
		return err
	}
	if c.inv.format == inJSON {
		return c.inv.printJSON(newUserInfo(u))
	}
	_, err = fmt.Fprintf(c.inv.out, "removed the secret %s of %s; %s is valid\n", removed, name, u.Secrets[0].ID)
	return err
}

func (c *userChange) remove(ctx context.Context, name string) error {
	if rights.IsGroup(name) {
		if err := c.checkUnused(ctx, name); err != nil {
			return err
		}
	}
	path := rights.FilePath(name)
	u, err := c.inv.readUser(ctx, name)
	if errors.As(err, new(dataError)) { // an invalid file can be removed, too
		u = &rights.User{Name: name}
		_, u.Rev, err = c.inv.client.Get(ctx, path)
	}
	if err != nil {
		return err
	}
	if err := c.inv.writer().Del(ctx, path, u.Rev); err != nil {
		return changedMeanwhile(name, err)
	}
	if c.inv.format == inJSON {
		return c.inv.printJSON(newUserInfo(u))
	}
	_, err = fmt.Fprintf(c.inv.out, "removed %s. To undo this soon: doozer get -o raw -r %d %s | doozer set %s 0\n", name, u.Rev, path, path)
	return err
}

// saveWithSecret gives a new secret to a user, saves the user, and prints the secret.
func (c *userChange) saveWithSecret(ctx context.Context, u *rights.User) error {
	plain, err := c.newSecret(ctx)
	if err != nil {
		return err
	}
	entry, err := rights.NewSecret(newSecretID(u, time.Now()), plain)
	if err != nil {
		return dataError(err.Error())
	}
	u.Secrets = append(u.Secrets, entry)
	if err := c.save(ctx, u); err != nil {
		return err
	}
	if c.inv.format == inJSON {
		return c.inv.printJSON(struct {
			User   string `json:"user"`
			ID     string `json:"id"`
			Secret string `json:"secret"`
		}{u.Name, entry.ID, plain})
	}
	_, err = fmt.Fprintf(c.inv.out, "%s:%s\n", u.Name, plain)
	return err
}

// newSecret returns a random secret, or the one in the file of -secret.
func (c *userChange) newSecret(ctx context.Context) (string, error) {
	if c.secretFile == "" {
		return rand.Text(), nil
	}
	in := c.inv.readStdin
	if c.secretFile != "-" {
		in = func(ctx context.Context) io.ReadCloser { return openFile(ctx, c.secretFile) }
	}
	from := in(ctx)
	defer from.Close()
	text, err := io.ReadAll(io.LimitReader(textfile.NewReader(from), 4096))
	if err != nil {
		return "", err
	}
	plain := textfile.Value(string(text)) // as programs will read it
	if strings.ContainsAny(plain, "\r\n\x00") {
		return "", dataError("a secret is one line of text")
	}
	return plain, nil
}

// newSecretID returns a name for the next secret of a user: the date, so that people see how old each secret is.
func newSecretID(u *rights.User, now time.Time) string {
	id := now.UTC().Format(time.DateOnly)
	if slices.ContainsFunc(u.Secrets, func(s rights.Secret) bool { return s.ID == id }) {
		id += now.UTC().Format("T15.04.05")
	}
	return id
}

// save writes the file of a user, unless it has changed since it was read. A new user has the revision client.Missing.
func (c *userChange) save(ctx context.Context, u *rights.User) error {
	path, text := rights.FilePath(u.Name), u.Text()
	if _, err := rights.Parse(u.Name, text); err != nil {
		return dataError(u.Name + ": " + err.Error())
	}
	_, err := c.inv.writer().Set(ctx, path, u.Rev, text)
	if errors.Is(err, client.ErrOutcomeUnknown) { // otherwise a new secret might be lost
		_, err = c.inv.writer().Settle(ctx, path, u.Rev, text)
	}
	if errors.Is(err, client.ErrRevMismatch) && u.Rev == client.Missing {
		return mismatchError(fmt.Sprintf(`the %s %s exists: "doozer user rule %[2]s" changes its rules%s`, kindOfUser(u.Name), u.Name, secretHint(u.Name)))
	}
	return changedMeanwhile(u.Name, err)
}

// secretHint says how to give a user another secret.
func secretHint(name string) string {
	if rights.IsGroup(name) {
		return ""
	}
	return fmt.Sprintf(`, and "doozer user secret %s" adds a secret`, name)
}

// changedMeanwhile explains a revision mismatch.
func changedMeanwhile(name string, err error) error {
	if errors.Is(err, client.ErrRevMismatch) {
		return mismatchError("another administrator has just changed " + name + ": look at the user again, and repeat the command")
	}
	return err
}

// changeGroup adds users to a group, or removes them from it, and prints the group with its users.
func (c *userChange) changeGroup(ctx context.Context, group string, names []string, add bool) error {
	if !rights.IsGroup(group) {
		return usageError(fmt.Sprintf("%.80s is not the name of a group: that begins with %s", group, ctl.GroupMark))
	}
	if add {
		if _, err := c.inv.readUser(ctx, group); err != nil {
			return err
		}
	}
	for _, name := range names {
		u, err := c.inv.readUser(ctx, name)
		if err != nil {
			return err
		}
		if slices.Contains(u.Groups, group) == add {
			continue
		}
		if add {
			u.Groups = append(u.Groups, group)
		} else {
			u.Groups = slices.DeleteFunc(u.Groups, func(g string) bool { return g == group })
		}
		if err := c.save(ctx, u); err != nil {
			return err
		}
	}
	return c.inv.listUsers(ctx, []string{group})
}

// checkUnused returns an error if a group has users, who could do nothing without it. That is so already if its file is invalid.
func (c *userChange) checkUnused(ctx context.Context, group string) error {
	if _, err := c.inv.readUser(ctx, group); errors.As(err, new(dataError)) {
		return nil
	}
	users, err := c.inv.readGroup(ctx, group)
	if err != nil || len(users) == 1 {
		return err
	}
	var names []string
	for _, u := range users[1:] {
		names = append(names, u.Name)
	}
	return mismatchError(fmt.Sprintf(`%s has users, who could do nothing without it. First type "doozer user leave %[1]s %s"`, group, strings.Join(names, " ")))
}
