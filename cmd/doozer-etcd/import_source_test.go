package main

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
)

func TestImportFlagsAsPeopleTypeThem(t *testing.T) {
	opt := new(options)
	assert.Equal(t, nil, opt.parseImport([]string{"-endpoints", " a:2379, b:2379,\r"}))
	assert.Equal(t, "a:2379,b:2379", opt.migration.Etcd.Endpoints)

	for _, c := range []struct{ args, want string }{
		{"-endpoints ,", "which keys?"},
		{"-endpoints http://root:s3cret@a:2379", migrate.PasswordVariable},
		{"-endpoints a:2379 -user root:s3cret", migrate.PasswordVariable},
	} {
		err := new(options).parseImport(strings.Fields(c.args))
		assert.NotEqual(t, nil, err, c.args)
		assert.T(t, strings.Contains(err.Error(), c.want) && !strings.Contains(err.Error(), "s3cret"), err)
	}
}
