package migrate

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/internal/cli"
)

// accounts are the users and roles of a source. An import cannot copy them, because the cluster cannot
// check etcd's hashes of passwords. The import names them, so that the operator creates them.
type accounts struct {
	users, roles []string
	hidden       bool // the source requires a login, and refuses to list its users
	isOpen       bool // the source says that it demands no login, so its users protect nothing
}

// maxNamed is how many users or roles a warning names.
const maxNamed = 20

// warning returns a message that names the users and roles which the import does not copy, or "" if
// there are none.
func (a accounts) warning() string {
	var left []string
	if a.hidden {
		left = append(left, "users and roles")
	}
	if len(a.users) > 0 {
		left = append(left, listNames(a.users, "user", "users"))
	}
	if len(a.roles) > 0 {
		left = append(left, listNames(a.roles, "role", "roles"))
	}
	if len(left) == 0 {
		return ""
	}
	return "the import does not copy etcd's " + strings.Join(left, " and ") + `. Create them with "doozer user add"`
}

// checkProtection refuses to copy keys that need a login in the source to a cluster in which everyone can
// read them.
func (im *importer) checkProtection(ctx context.Context, source accounts) error {
	if im.cfg.Public || source.isOpen || !source.hidden && len(source.users) == 0 {
		return nil
	}
	isOpen, err := im.cfg.IsOpen(ctx)
	if isOpen {
		return cli.UsageError("etcd has users, but in this cluster everyone can read the keys: give the nodes " +
			`a secret, and create the users with "doozer user add". To copy the keys anyway, use -public`)
	}
	return err
}

// listNames returns a text such as `2 users ["app" "root"]`.
func listNames(names []string, one, many string) string {
	text := fmt.Sprintf("%s %q", cli.Plural(len(names), one, many), names[:min(len(names), maxNamed)])
	if len(names) > maxNamed {
		text += "..."
	}
	return text
}

func (e *RunningEtcd) accounts(ctx context.Context) (accounts, error) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	users, err := e.UserList(ctx)
	switch {
	case errors.Is(err, rpctypes.ErrPermissionDenied), errors.Is(err, rpctypes.ErrUserEmpty),
		errors.Is(err, rpctypes.ErrUserNotFound):
		return accounts{hidden: true}, nil
	case status.Code(err) == codes.Unimplemented: // the source imitates etcd, but has no Auth service
		return accounts{}, nil
	case err != nil:
		return accounts{}, fmt.Errorf("read etcd's users: %w", err)
	}

	roles, err := e.RoleList(ctx)
	if err != nil {
		return accounts{}, fmt.Errorf("read etcd's roles: %w", err)
	}
	found := accounts{users: users.Users, roles: roles.Roles}
	if len(found.users) > 0 {
		_, err = e.Authenticate(ctx, e.Client.Username, e.Client.Password) // etcd before 3.5 has no AuthStatus
		found.isOpen = errors.Is(err, rpctypes.ErrAuthNotEnabled)
	}
	return found, nil
}

func (s *SnapshotFile) accounts(context.Context) (accounts, error) {
	// etcd writes the key authEnabled when authentication is first turned on.
	auth := s.tx.Bucket([]byte("auth"))
	isOpen := auth != nil && string(auth.Get([]byte("authEnabled"))) != "\x01"
	return accounts{users: s.namesIn("authUsers"), roles: s.namesIn("authRoles"), isOpen: isOpen}, nil
}

// namesIn returns the names of all entries in a bucket, which may be missing.
func (s *SnapshotFile) namesIn(bucket string) (names []string) {
	b := s.tx.Bucket([]byte(bucket))
	if b == nil {
		return nil
	}
	c := b.Cursor()
	for name, _ := c.First(); name != nil; name, _ = c.Next() {
		names = append(names, string(name))
	}
	return names
}
