package secrets

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

func TestFromFiles(t *testing.T) {
	path := filepath.Join(testenv.PublicDir(t), "secret")
	t.Setenv("DOOZER_RWSECRET", "")
	t.Setenv("DOOZER_ROSECRET", "known")
	t.Setenv("DOOZER_RWSECRET_FILE", path)
	t.Setenv("DOOZER_ROSECRET_FILE", "/not/read")
	for _, c := range []struct {
		text string
		mode os.FileMode
		says string // the text of the error; "" if there is none
	}{
		{"s3cret", 0o644, "mode 0644"},
		{"s3cret", 0o602, "mode 0602"},
		{"\n", 0o600, "one line"},
		{"a\nb\n", 0o600, "one line"},
		{"s3cret\r\n", 0o640, ""},
		{"\ufeffs3cret\r\n", 0o640, ""},
		{"\xff\xfes\x003\x00c\x00r\x00e\x00t\x00\r\x00\n\x00", 0o640, ""},
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(c.text), 0o600))
		assert.Equal(t, nil, os.Chmod(path, c.mode))
		switch err := FromFiles(); {
		case c.says == "":
			assert.Equal(t, nil, err)
			assert.Equal(t, "s3cret", os.Getenv("DOOZER_RWSECRET"))
			assert.Equal(t, nil, os.Setenv("DOOZER_RWSECRET", ""))
		default:
			assert.T(t, err != nil && strings.HasPrefix(err.Error(), "DOOZER_RWSECRET_FILE: ") &&
				strings.Contains(err.Error(), c.says), err)
			assert.Equal(t, "", os.Getenv("DOOZER_RWSECRET"))
		}
	}
	assert.Equal(t, "known", os.Getenv("DOOZER_ROSECRET"))
}

func TestUserFromFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "user")
	t.Setenv("DOOZER_USER", "")
	t.Setenv("DOOZER_USER_FILE", path)
	assert.Equal(t, nil, os.WriteFile(path, []byte("deploy:s3cret\n"), 0o600))
	assert.Equal(t, nil, FromFiles())
	assert.Equal(t, "deploy:s3cret", os.Getenv("DOOZER_USER"))
	t.Setenv("DOOZER_USER", "deploy")
	err := FromFiles()
	assert.T(t, err != nil && strings.Contains(err.Error(), "<name>:<secret>"), err)
}
