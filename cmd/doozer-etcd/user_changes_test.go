package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/status"
)

// TestCommandsForUsers sets up a user as for an etcd, and runs the command in each answer.
func TestCommandsForUsers(t *testing.T) {
	t.Parallel()
	const password = "the password of the user web"
	ctx := patientContext(t)
	uri, _ := startGuarded(t)
	addr := startServer(t, uri)
	c := dialClient(t, addr)
	follow := func(_ any, err error) {
		t.Helper()
		command, ok := strings.CutPrefix(status.Convert(err).Message(), useDoozerUser+": ")
		assert.T(t, ok && !strings.Contains(command, password), err)
		cmd := exec.CommandContext(ctx, "sh", "-c", command)
		cmd.Env = append(os.Environ(), "DOOZER_URI="+uri)
		cmd.Stdin = strings.NewReader(password)
		out, err := cmd.CombinedOutput()
		assert.Equal(t, nil, err, command, string(out))
	}

	follow(c.UserAdd(ctx, "web", password))
	follow(c.RoleAdd(ctx, "pages"))
	follow(c.RoleGrantPermission(ctx, "pages", "/web/", "/web0", clientv3.PermissionType(clientv3.PermReadWrite)))
	follow(c.RoleGrantPermission(ctx, "pages", "\x00", "\x00", clientv3.PermissionType(clientv3.PermRead)))
	follow(c.RoleRevokePermission(ctx, "pages", "\x00", "\x00"))
	follow(c.UserGrantRole(ctx, "web", "pages"))
	web, err := logIn(t, "web", password, addr)
	assert.Equal(t, nil, err)
	_, err = web.Put(ctx, "/web/a", "1")
	assert.Equal(t, nil, err)
	_, err = web.Get(ctx, "/other")
	assert.Equal(t, rpctypes.ErrPermissionDenied, err)

	_, err = c.RoleGrantPermission(ctx, "pages", "/a", "/c", clientv3.PermissionType(clientv3.PermRead))
	assert.T(t, strings.Contains(err.Error(), "not for an arbitrary range"), err)
	_, err = c.UserAdd(ctx, "a; b", password)
	assert.T(t, strings.Contains(err.Error(), "choose another name"), err)
	follow(c.UserRevokeRole(ctx, "web", "pages"))
	follow(c.RoleDelete(ctx, "pages"))
	follow(c.UserDelete(ctx, "web"))
}
