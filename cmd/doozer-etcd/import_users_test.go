package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestImportNamesUsers checks that each kind of import says that it leaves etcd's users behind.
func TestImportNamesUsers(t *testing.T) {
	testenv.NeedsTool(t, "etcdctl")
	etcd, node, file := startEtcd(t, "--bcrypt-cost", "4"), startNode(t), filepath.Join(t.TempDir(), "db")
	runScript(t, etcd,
		`etcdctl put /a 1; etcdctl user add root:pw; etcdctl user add app:pw
		etcdctl role add all; etcdctl role grant-permission all read "" --from-key; etcdctl user grant-role app all
		etcdctl snapshot save `+file+`.open`)

	// Users protect nothing until authentication is on.
	for _, flags := range []string{"-dir /e -finish -endpoints " + etcd, "-dir /f -snapshot " + file + ".open"} {
		_, err := importAll(t, append(strings.Fields(flags), "-a", node)...)
		assert.Equal(t, nil, err, flags)
	}
	runScript(t, etcd, `etcdctl auth enable; etcdctl --user root:pw snapshot save `+file)
	t.Setenv(migrate.PasswordVariable, "pw")

	const named = `2 users ["app" "root"] and `
	for _, c := range []struct{ flags, want string }{
		{"-dir /a -dry-run -user root -endpoints " + etcd, named},
		{"-dir /b -finish -user root -endpoints " + etcd, named},
		{"-dir /c -finish -user app -endpoints " + etcd, "does not copy etcd's users and roles"},
		{"-dir /d -snapshot " + file, named + `2 roles ["all" "root"]`},
	} {
		out, err := importAll(t, append(strings.Fields(c.flags), "-a", node, "-public")...)
		assert.Equal(t, nil, err, c.flags)
		assert.T(t, strings.Contains(out, c.want) && !strings.Contains(out, "equal"), c.flags, out)
	}

	// Keys that needed a login go only to a cluster that protects them.
	for _, flags := range []string{"-finish -user root -endpoints " + etcd, "-snapshot " + file} {
		_, err := importAll(t, append(strings.Fields(flags), "-a", node)...)
		assert.T(t, errors.As(err, new(cli.UsageError)) && strings.Contains(err.Error(), "-public"), flags, err)
	}
	c, err := client.Dial(patientContext(t), node)
	assert.Equal(t, nil, err)
	defer c.Close()
	_, rev, err := c.Get(patientContext(t), "/etcd/.a")
	assert.Equal(t, []any{int64(client.Missing), nil}, []any{rev, err})

	guarded, _ := startGuarded(t)
	_, err = importAll(t, "-snapshot", file, "-a", guarded)
	assert.Equal(t, nil, err)
}
