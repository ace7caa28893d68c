package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestImportFlagsAsPeopleTypeThem(t *testing.T) {
	opt := new(options)
	assert.Equal(t, nil, opt.parseImport([]string{"-endpoints", " a:2379, b:2379,\r"}))
	assert.Equal(t, "a:2379,b:2379", opt.etcd.endpoints)

	for _, c := range []struct{ args, want string }{
		{"-endpoints ,", "which keys?"},
		{"-endpoints http://root:s3cret@a:2379", passwordVariable},
		{"-endpoints a:2379 -user root:s3cret", passwordVariable},
	} {
		err := new(options).parseImport(strings.Fields(c.args))
		assert.NotEqual(t, nil, err, c.args)
		assert.T(t, strings.Contains(err.Error(), c.want) && !strings.Contains(err.Error(), "s3cret"), err)
	}
}

func TestFilesThatAreNoSnapshots(t *testing.T) {
	dir := t.TempDir()
	empty := filepath.Join(dir, "empty")
	assert.Equal(t, nil, os.WriteFile(empty, nil, 0o600))

	for path, want := range map[string]string{dir: "it is a folder", empty: "only 0 bytes", os.DevNull: "a device"} {
		for _, unhashed := range []bool{false, true} {
			_, err := openSnapshot(path, unhashed)
			assert.T(t, err != nil && strings.Contains(err.Error(), want), path, err)
		}
	}
}
