package admin

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/textfile"
)

// This file handles "user add" for a name that exists, as at the second run of a script. The command
// then changes nothing in the cluster. It succeeds if the user has all that the command asks for, and the
// caller has one of the user's secrets.

// repeatAdd answers a command that asks for the user or group asked, although stored exists.
func (c *userChange) repeatAdd(ctx context.Context, asked, stored *rights.User) (err error) {
	further, ok := cutInOrder(stored.RuleTexts(), asked.RuleTexts())
	has, wants := linesBeforeRules(stored), linesBeforeRules(asked)
	ok = ok && !slices.ContainsFunc(wants, func(line string) bool { return !slices.Contains(has, line) })
	further = append(slices.DeleteFunc(has, func(line string) bool { return slices.Contains(wants, line) }), further...)
	switch {
	case asked.Admin != stored.Admin:
		return refuseExisting(stored, "and differs in -admin: remove it, and add it again")
	case !ok:
		return refuseExisting(stored, `and lacks these permissions, or has them in another order: `+
			`"doozer user rule `+stored.Name+`" prints and changes its rules`)
	case rights.IsGroup(stored.Name):
		err = printRules(c.inv, stored)
	default:
		err = c.repeatLogin(ctx, stored)
	}

	if err == nil && len(further) > 0 {
		c.inv.Report("%s also keeps: %s", stored.Name, strings.Join(further, ", "))
	}
	return err
}

// cutInOrder returns all without the items of part. ok is false unless all has them in the same order.
func cutInOrder(all, part []string) (rest []string, ok bool) {
	for _, item := range all {
		if len(part) > 0 && part[0] == item {
			part = part[1:]
		} else {
			rest = append(rest, item)
		}
	}
	return rest, len(part) == 0
}

// repeatLogin gives the caller the same login as the command that has added the user. The cluster stores
// only hashes, so the secret has to come from -secret, or from the file of -save. Without either, the
// command fails, because a script would take an empty output for the login.
func (c *userChange) repeatLogin(ctx context.Context, u *rights.User) (err error) {
	plain := ""
	if c.secretFile != "" {
		if plain, err = c.newSecret(ctx); err != nil {
			return err
		}
	}
	if c.saveTo != "" && c.saveTo != "-" {
		if f, err := clientfile.Read(c.saveTo); err == nil {
			return c.keepClientFile(u, f, plain)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return refuseExisting(u, "and -save names an unusable file: "+err.Error())
		}
	}

	addsOne := `"doozer user secret ` + u.Name + `" adds a secret`
	switch i := indexOfSecret(u, plain); {
	case c.secretFile == "":
		return refuseExisting(u, "and its secret cannot be shown again: name its client file with -save, or "+addsOne)
	case i < 0:
		return refuseExisting(u, "with another secret: "+addsOne)
	default:
		return c.deliverSecret(ctx, u, u.Secrets[i].ID, plain, func() error { return nil })
	}
}

// keepClientFile succeeds if the existing file of -save has all that the command asks for. plain is the
// secret of -secret, or "".
func (c *userChange) keepClientFile(u *rights.User, f *clientfile.File, plain string) error {
	saved, isNamed := strings.CutPrefix(f.Secret, u.Name+":")
	switch {
	case !isNamed || indexOfSecret(u, saved) < 0:
		return refuseExisting(u, "and "+c.saveTo+` has no secret of it: "doozer user secret `+u.Name+
			` -save" writes a new file`)
	case c.secretFile != "" && plain != saved:
		return refuseExisting(u, "and "+c.saveTo+" has another secret than -secret")
	case c.urls != "" && !slices.Equal(f.URLs, textfile.List(c.urls)):
		return refuseExisting(u, "and "+c.saveTo+` has other URLs than -urls: edit its line "urls"`)
	}
	return c.inv.PrintLine(newUserInfo(u), "unchanged: %s is a client file of %s", c.saveTo, u.Name)
}

// indexOfSecret returns the position of a secret among those of a user, or -1.
func indexOfSecret(u *rights.User, plain string) int {
	return slices.IndexFunc(u.Secrets, func(s rights.Secret) bool { return s.Matches([]byte(plain)) })
}

// refuseExisting returns the error for a "user add" that asks for something else than the stored user.
func refuseExisting(u *rights.User, how string) error {
	return subcmd.Mismatchf("the %s %s exists, %s", kindOfUser(u.Name), u.Name, how)
}
