package main

import (
	"context"
	"errors"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/text/etcdkey"
)

// authServer implements etcd's Auth service with the cluster's users. Each user appears to have a role
// of the same name, which holds the user's rules. The user's groups appear as further roles.
type authServer struct {
	pb.UnimplementedAuthServer
	*keyspace.Store
	logins   *logins
	required bool // clients must log in as a user
}

// rootUser is the name under which etcd's clients present the secret of the cluster itself.
const rootUser = "root"

func (s *authServer) Authenticate(ctx context.Context, q *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if q.Name == "" {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	var token string
	var err error
	for _, credential := range s.credentials(ctx, q.Name, q.Password) {
		if token, err = s.logins.authenticate(ctx, credential); !errors.Is(err, rpctypes.ErrGRPCAuthFailed) {
			break
		}
	}
	if errors.Is(err, rpctypes.ErrGRPCAuthFailed) && !s.required {
		if names, listErr := s.names(ctx); listErr == nil && len(names) == 0 {
			err = rpctypes.ErrGRPCAuthNotEnabled // clients then continue without a user
		}
	}
	if err != nil {
		return nil, err
	}
	header, err := s.LatestHeader(ctx)
	return &pb.AuthenticateResponse{Header: header, Token: token}, err
}

// credentials returns the Doozer credentials to try for an etcd login. The password of root can be a
// cluster-wide secret, or the secret of a user named root. The likelier credential comes first, because
// each failed attempt counts as a wrong secret in the node's log and alerts.
func (s *authServer) credentials(ctx context.Context, name, password string) []string {
	user := name + ":" + password
	// Never try an empty password as a cluster-wide secret: a cluster that allows anonymous reads would
	// accept it.
	if name != rootUser || password == "" {
		return []string{user}
	}
	// No user named root exists, or the gateway may not read it.
	if _, err := s.user(ctx, rootUser, rpctypes.ErrGRPCUserNotFound); err != nil {
		return []string{password, user}
	}
	return []string{user, password}
}

func (s *authServer) AuthStatus(ctx context.Context, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	header, err := s.LatestHeader(ctx)
	return &pb.AuthStatusResponse{Header: header, Enabled: s.required}, err
}

// names returns the names of all users and groups.
func (s *authServer) names(ctx context.Context) (names []string, err error) {
	page, err := s.Client.Search(ctx, client.Search{Glob: rights.FilePath("*"), NoValues: true})
	if err != nil {
		return nil, err
	}
	for _, f := range page.Files {
		names = append(names, strings.TrimPrefix(f.Path, ctl.Users+"/"))
	}
	return names, nil
}

func (s *authServer) UserList(ctx context.Context, _ *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	names, err := s.names(ctx)
	if err != nil {
		return nil, err
	}
	header, err := s.LatestHeader(ctx)
	return &pb.AuthUserListResponse{Header: header, Users: slices.DeleteFunc(names, rights.IsGroup)}, err
}

func (s *authServer) RoleList(ctx context.Context, _ *pb.AuthRoleListRequest) (*pb.AuthRoleListResponse, error) {
	names, err := s.names(ctx)
	if err != nil {
		return nil, err
	}
	header, err := s.LatestHeader(ctx)
	return &pb.AuthRoleListResponse{Header: header, Roles: names}, err
}

// user returns the user or group with a name. If there is none, it returns the error passed as missing.
func (s *authServer) user(ctx context.Context, name string, missing error) (*rights.User, error) {
	if rights.CheckName(strings.TrimPrefix(name, ctl.GroupMark)) != nil {
		return nil, missing
	}
	text, rev, err := s.Client.Get(ctx, rights.FilePath(name))
	if err == nil && rev == client.Missing {
		err = missing
	}
	if err != nil {
		return nil, err
	}
	return rights.Parse(name, text)
}

func (s *authServer) UserGet(ctx context.Context, q *pb.AuthUserGetRequest) (*pb.AuthUserGetResponse, error) {
	if rights.IsGroup(q.Name) {
		return nil, rpctypes.ErrGRPCUserNotFound
	}
	u, err := s.user(ctx, q.Name, rpctypes.ErrGRPCUserNotFound)
	if err != nil {
		return nil, err
	}
	header, err := s.LatestHeader(ctx)
	return &pb.AuthUserGetResponse{Header: header, Roles: append(u.Groups, u.Name)}, err
}

func (s *authServer) RoleGet(ctx context.Context, q *pb.AuthRoleGetRequest) (*pb.AuthRoleGetResponse, error) {
	u, err := s.user(ctx, q.Role, rpctypes.ErrGRPCRoleNotFound)
	if err != nil {
		return nil, err
	}

	var all []*authpb.Permission
	if u.Admin {
		all = append(all, &authpb.Permission{PermType: authpb.READWRITE, Key: []byte{0}, RangeEnd: []byte{0}})
	}
	for _, r := range u.Rules {
		if p := permission(s.Dir, r); p != nil {
			all = append(all, p)
		}
	}

	header, err := s.LatestHeader(ctx)
	return &pb.AuthRoleGetResponse{Header: header, Perm: all}, err
}

// permission converts a Doozer rule to an etcd permission. It returns nil if etcd cannot express the
// rule: if the rule denies access, or is about files that are not keys.
func permission(d keyspace.Dir, r rights.Rule) *authpb.Permission {
	p := &authpb.Permission{PermType: authpb.READWRITE}
	switch r.Right {
	case rights.None:
		return nil
	case rights.Read:
		p.PermType = authpb.READ
	}

	glob := r.Glob.String()
	start, isPrefix := strings.CutSuffix(glob, "**")
	if isPrefix && strings.HasPrefix(string(d)+"/", start) {
		p.Key, p.RangeEnd = []byte{0}, []byte{0}
		return p
	}

	name, ok := strings.CutPrefix(start, string(d)+"/")
	if isPrefix && strings.HasSuffix(name, ".") {
		name += "+" // a slash at the end of a key is encoded as ".+"
	}

	key, isKey := etcdkey.Decode(name)
	if !ok || !isKey {
		return nil
	}

	p.Key = []byte(key)
	if isPrefix {
		p.RangeEnd = []byte(clientv3.GetPrefixRangeEnd(key))
	}
	return p
}

// tokenOf returns the token of a call, or "".
func tokenOf(ctx context.Context) string {
	for _, field := range []string{rpctypes.TokenFieldNameGRPC, rpctypes.TokenFieldNameSwagger} {
		if values := metadata.ValueFromIncomingContext(ctx, field); len(values) > 0 {
			return strings.TrimPrefix(values[0], "Bearer ")
		}
	}
	return ""
}

// withoutUser lists the gRPC methods that need no login: health checks, and the calls that etcd's
// clients make before they log in.
var withoutUser = []string{
	pb.Auth_Authenticate_FullMethodName,
	pb.Auth_AuthStatus_FullMethodName,
	grpc_health_v1.Health_Check_FullMethodName,
	grpc_health_v1.Health_List_FullMethodName,
	grpc_health_v1.Health_Watch_FullMethodName,
}

// aboutUsers lists the gRPC methods that reveal the cluster's users. A certificate accepted through
// -etcdcerts gives access to keys, but not to these methods.
var aboutUsers = []string{
	pb.Auth_UserList_FullMethodName,
	pb.Auth_UserGet_FullMethodName,
	pb.Auth_RoleList_FullMethodName,
	pb.Auth_RoleGet_FullMethodName,
}

// servicesFor returns the services that answer a call: the services of its user, or else services with
// the gateway's own permissions. A token takes precedence over a certificate. The caller passes the
// result of the call to done.
func (s *server) servicesFor(ctx context.Context, call string, u certifiedUser,
) (found *services, done func(error) error, err error) {
	token := tokenOf(ctx)
	switch {
	case token == "" && u.isVerified && !slices.Contains(withoutUser, call):
		return s.logins.useCertificate(ctx, u)
	case token == "" && s.opt.certsOnly && slices.Contains(aboutUsers, call):
		return nil, nil, rpctypes.ErrGRPCPermissionDenied
	case token == "" && !s.opt.usersOnly, slices.Contains(withoutUser, call):
		return s.own, func(err error) error { return err }, nil
	case token == "":
		return nil, nil, rpctypes.ErrGRPCUserEmpty
	case call == pb.Lease_LeaseKeepAlive_FullMethodName:
		return s.logins.useForRenewal(ctx, token)
	}
	return s.logins.use(ctx, token)
}
