package settings

import (
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCheckNewFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"", "data", "/var/lib/a~b", "cost$", "./~"} {
		assert.Equal(t, nil, CheckNewFolder(path), path)
	}
	for _, path := range []string{"~", "~/doozer", "~ann/doozer", "$HOME/doozer", "/srv/${USER}/doozer"} {
		assert.NotEqual(t, nil, CheckNewFolder(path), path)
	}
	assert.Equal(t, nil, os.MkdirAll("~/doozer", 0o700))
	assert.Equal(t, nil, CheckNewFolder("~/doozer"))
}

func TestRemoteFolderIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, path := range []string{"s3://bucket/doozer", "gs://b", "nas:/backup", "10.0.0.4:/b", "root@nas:backup"} {
		assert.NotEqual(t, nil, CheckNewFolder(path), path)
	}
	for _, path := range []string{"backup-12:30", "./s3://bucket", "/mnt/nas:/backup"} {
		assert.Equal(t, nil, CheckNewFolder(path), path)
	}
}
