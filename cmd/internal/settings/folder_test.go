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

// The journal's service has to refuse it too, or it would create the folder for the node.
func TestCommentIsNoPartOfNewFolder(t *testing.T) {
	t.Chdir(t.TempDir())
	assert.Equal(t, nil, os.Mkdir("disk #1", 0o700))
	for value, valid := range map[string]bool{
		"data  # on the SSD": false, "data\t; was /srv": false, `"data" # SSD`: false, "# none": false, "disk #1/a # b": false,
		"data# SSD": false, "data#1": true, "disk #1": true, "disk #1/new": true, `"disk #2"`: true,
	} {
		for text, variable := range map[string]string{"data-dir = " + value: "", "": "P_DATA_DIR=" + value} {
			fs, p := program(), Places{Prefix: "P_", Environ: []string{"P_CONFIG=conf", variable}, FileFlag: "config"}
			fs.String("data-dir", "", "")
			assert.Equal(t, nil, os.WriteFile("conf", []byte(text), 0o600))
			_, ofNode := p.Read(fs)
			_, ofJournal := p.ReadSome(fs, "conf")
			assert.Equal(t, []bool{valid, valid}, []bool{ofNode == nil, ofJournal == nil}, text, variable)
		}
	}
}
