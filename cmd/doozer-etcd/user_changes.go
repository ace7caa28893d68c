package main

import (
	"context"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
)

// This file refuses etcd's calls that change users and roles. Each error names the equivalent "doozer
// user" command, so that the logic for such changes exists only there. An etcd role corresponds to a
// Doozer group.

// useDoozerUser begins the error for each call that would change users or roles.
const useDoozerUser = `the users are those of the Doozer cluster, so use "doozer user"`

// adviceError is a gRPC error with the code Unimplemented that already says what to do instead.
// server.call does not replace its text.
type adviceError string

func (e adviceError) Error() string { return string(e) }

// GRPCStatus returns the gRPC status of the error.
func (e adviceError) GRPCStatus() *status.Status { return status.New(codes.Unimplemented, string(e)) }

// useInstead returns an error that tells the client what to do instead of the refused call.
func useInstead(format string, args ...any) error {
	return adviceError(useDoozerUser + ": " + fmt.Sprintf(format, args...))
}

// useCommand returns an error that suggests the command "doozer user <text>". The placeholders USER and
// GROUP in text are replaced by user and role. more holds further pairs of a placeholder and its
// replacement.
func useCommand(text, user, role string, more ...string) error {
	role = strings.TrimPrefix(role, ctl.GroupMark)
	for _, name := range []struct{ word, is string }{{"USER", user}, {"GROUP", role}} {
		if err := rights.CheckName(name.is); err != nil && strings.Contains(text, name.word) {
			return useInstead("choose another name: %v", err)
		}
	}
	switch {
	case user == rootUser:
		return useInstead("root needs no command: it has all permissions, and its password is the cluster's DOOZER_RWSECRET")
	case role == rootUser:
		return useInstead("the role root is that of administrators: doozer user add NAME -admin")
	}
	words := append([]string{"USER", user, "GROUP", ctl.GroupMark + role}, more...)
	return useInstead("doozer user %s", strings.NewReplacer(words...).Replace(text))
}

func (s *authServer) AuthEnable(context.Context, *pb.AuthEnableRequest) (*pb.AuthEnableResponse, error) {
	return nil, useInstead("to require logins, start the nodes with DOOZER_RWSECRET. " +
		"If doozerd -etcd does not run doozer-etcd, start that with the secret, too")
}

func (s *authServer) AuthDisable(context.Context, *pb.AuthDisableRequest) (*pb.AuthDisableResponse, error) {
	return nil, useInstead("to require no logins, start doozer-etcd with -users-only=false. " +
		"With doozerd -etcd, start the nodes without secrets, or accept certificates with -etcdca")
}

func (s *authServer) UserAdd(_ context.Context, q *pb.AuthUserAddRequest) (*pb.AuthUserAddResponse, error) {
	return nil, useCommand("add USER -secret -", q.Name, "")
}

func (s *authServer) UserDelete(_ context.Context, q *pb.AuthUserDeleteRequest) (*pb.AuthUserDeleteResponse, error) {
	return nil, useCommand("remove USER", q.Name, "")
}

func (s *authServer) UserChangePassword(_ context.Context, q *pb.AuthUserChangePasswordRequest,
) (*pb.AuthUserChangePasswordResponse, error) {
	return nil, useCommand("secret USER -secret - && doozer user secret USER remove", q.Name, "")
}

func (s *authServer) UserGrantRole(_ context.Context, q *pb.AuthUserGrantRoleRequest,
) (*pb.AuthUserGrantRoleResponse, error) {
	return nil, useCommand("join GROUP USER", q.User, q.Role)
}

func (s *authServer) UserRevokeRole(_ context.Context, q *pb.AuthUserRevokeRoleRequest,
) (*pb.AuthUserRevokeRoleResponse, error) {
	return nil, useCommand("leave GROUP USER", q.Name, q.Role)
}

func (s *authServer) RoleAdd(_ context.Context, q *pb.AuthRoleAddRequest) (*pb.AuthRoleAddResponse, error) {
	return nil, useCommand("add GROUP", "", q.Name)
}

func (s *authServer) RoleDelete(_ context.Context, q *pb.AuthRoleDeleteRequest) (*pb.AuthRoleDeleteResponse, error) {
	return nil, useCommand("remove GROUP", "", q.Role)
}

func (s *authServer) RoleGrantPermission(_ context.Context, q *pb.AuthRoleGrantPermissionRequest,
) (*pb.AuthRoleGrantPermissionResponse, error) {
	right := "write"
	if q.Perm.GetPermType() == authpb.READ {
		right = "read"
	}
	return nil, useRule(s.Dir, q.Name, right, keyspace.RangeOf(q.Perm.GetKey(), q.Perm.GetRangeEnd()))
}

func (s *authServer) RoleRevokePermission(_ context.Context, q *pb.AuthRoleRevokePermissionRequest,
) (*pb.AuthRoleRevokePermissionResponse, error) {
	return nil, useRule(s.Dir, q.Role, "remove", keyspace.RangeOf(q.Key, q.RangeEnd))
}

// useRule returns an error that suggests the "doozer user rule" command for a role and the keys in r. It
// suggests no command unless r is a key, a prefix or all keys, since the glob would match too many keys.
func useRule(d keyspace.Dir, role, change string, r keyspace.Range) error {
	isAll := r.To == "" && r.From <= "\x00"
	if !isAll && !r.IsSingle() && r != keyspace.PrefixRange(r.From) {
		return useInstead("a rule is for a key or a prefix, not for an arbitrary range")
	}
	if isAll {
		r = keyspace.Range{}
	}
	return useCommand("rule GROUP "+change+" 'GLOB'", "", role, "GLOB", d.Glob(r))
}
