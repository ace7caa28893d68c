package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestImportFlagsAsPeopleTypeThem(t *testing.T) {
	opt := new(options)
	assert.Equal(t, nil, opt.parseImport([]string{"-endpoints", " a:2379, b:2379,\r"}))
	assert.Equal(t, "a:2379,b:2379", opt.migration.Etcd.Endpoints)

	for _, c := range []struct{ args, want string }{
		{"-endpoints ,", "specify the source of the keys"},
		{"-endpoints http://root:s3cret@a:2379", migrate.PasswordVariable},
		{"-endpoints a:2379 -user root:s3cret", migrate.PasswordVariable},
	} {
		err := new(options).parseImport(strings.Fields(c.args))
		assert.NotEqual(t, nil, err, c.args)
		assert.T(t, strings.Contains(err.Error(), c.want) && !strings.Contains(err.Error(), "s3cret"), err)
	}
}

func TestImportUsesClientFile(t *testing.T) {
	ctx, j, source := patientContext(t), startJournaled(t, 1, testcluster.TLS), startServer(t, startNode(t))
	_, err := dialClient(t, source).Put(ctx, "a", "1")
	assert.Equal(t, nil, err)
	ca, err := os.ReadFile(j.CA)
	assert.Equal(t, nil, err)
	file := &clientfile.File{Nodes: []string{j.admin.Addr()}, Secret: j.Admin.Secret, CAs: []string{string(ca)}}
	path := filepath.Join(t.TempDir(), "client")
	assert.Equal(t, nil, os.WriteFile(path, []byte(file.Text()), 0o600))

	importTo := func(dir string, flags ...string) {
		t.Helper()
		_, err := importAll(t, append(flags, "-endpoints", source, "-dir", dir, "-finish")...)
		assert.Equal(t, nil, err)
		value, _, err := j.admin.Get(ctx, dir+"/a")
		assert.Equal(t, []any{"1", nil}, []any{string(value), err})
	}
	importTo("/flag", "-client-file", path)
	testenv.Unsetenv(t, "DOOZER_URI")
	t.Setenv(clientfile.Variable, path)
	importTo("/variable")
	importTo("/address", "-a", j.admin.Addr())
}

func TestDefaultClientFileRedirectsNoImport(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	testenv.Unsetenv(t, "DOOZER_URI", clientfile.Variable)
	file := &clientfile.File{Nodes: []string{"production.test:8046"}, Secret: "secret"}
	assert.Equal(t, nil, os.WriteFile(filepath.Join(home, ".doozer-client"), []byte(file.Text()), 0o600))

	for flags, want := range map[string]string{"": "", "-a " + cli.DefaultAddr: cli.DefaultAddr, "-a " + file.Addr(): file.Addr()} {
		opt := new(options)
		assert.Equal(t, nil, opt.parseImport(strings.Fields("-snapshot keys.db "+flags)))
		err := opt.chooseCluster()
		if want == "" {
			assert.T(t, errors.As(err, new(cli.UsageError)), err)
			continue
		}
		assert.Equal(t, []any{want, want == file.Addr(), nil}, []any{opt.cluster, opt.file.File != nil, err})
	}
}
