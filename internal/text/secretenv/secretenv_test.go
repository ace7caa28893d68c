package secretenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testenv"
)

// TestSecretsAsPeopleSaveThem has the same secret as editors, shells and container tools leave it.
func TestSecretsAsPeopleSaveThem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for _, text := range []string{
		"s3cret", "s3cret\n", "\ufeffs3cret\r\n", "s3cret \n", "\ts3cret\n\n", "\n s3cret \n",
		"\xff\xfes\x003\x00c\x00r\x00e\x00t\x00\r\x00\n\x00",
		"DOOZER_RWSECRET=s3cret\n", `export DOOZER_RWSECRET="s3cret"`, `"s3cret"`, "'s3cret'\n",
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
		s, err := Find(func(name string) string { return map[string]string{"DOOZER_RWSECRET_FILE": path}[name] },
			"DOOZER_RWSECRET")
		assert.Equal(t, nil, err, text)
		assert.Equal(t, "s3cret", s.Text, text)
		if strings.ContainsAny(text, "\x00\ufeff") {
			continue
		}
		s, err = Find(func(name string) string { return map[string]string{"DOOZER_RWSECRET": text}[name] },
			"DOOZER_RWSECRET")
		assert.Equal(t, nil, err, text)
		assert.Equal(t, "s3cret", s.Text, text)
	}
}

func TestNoSecrets(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	for text, want := range map[string]string{
		"":                       "one line",
		" \n":                    "only blanks",
		`""`:                     "only blanks",
		"a\nb":                   "one line",
		"DOOZER_ROSECRET=GEHEIM": "the file sets DOOZER_ROSECRET, and not DOOZER_RWSECRET",
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
		_, err := Find(func(name string) string { return map[string]string{"DOOZER_RWSECRET_FILE": path}[name] },
			"DOOZER_RWSECRET")
		assert.T(t, err != nil && strings.HasPrefix(err.Error(), "DOOZER_RWSECRET_FILE: ") &&
			strings.Contains(err.Error(), want), text, err)
		assert.T(t, !strings.Contains(err.Error(), "GEHEIM"))
	}

	path = filepath.Join(testenv.PublicDir(t), "secret")
	assert.Equal(t, nil, os.WriteFile(path, []byte("ann:secret"), 0o600))
	assert.Equal(t, nil, os.Chmod(path, 0o644))
	_, err := Find(func(string) string { return path }, "DOOZER_USER")
	assert.Equal(t, nil, err) // the variable itself is set
	_, err = Find(func(name string) string { return strings.Repeat(path, strings.Count(name, "_FILE")) }, "DOOZER_USER")
	assert.T(t, err != nil && strings.Contains(err.Error(), "mode 0644"), err)
	assert.Equal(t, nil, os.Chmod(filepath.Dir(path), 0o700))
	assert.Equal(t, nil, CheckPrivate(path))
}

// TestPresented checks which secret a client uses, and that it reads only the files that it needs.
func TestPresented(t *testing.T) {
	for _, c := range []struct{ environ, secret, before string }{
		{"", "", ""},
		{"DOOZER_USER=u:x DOOZER_RWSECRET_FILE=/none DOOZER_RWSECRET_OLD=o", "u:x", ""},
		{"DOOZER_RWSECRET=new DOOZER_RWSECRET_OLD=old DOOZER_ROSECRET=ro", "new", "old"},
		{`DOOZER_ROSECRET="ro"`, "ro", `"ro"`},
		{`DOOZER_RWSECRET="new" DOOZER_RWSECRET_OLD="old"`, "new", `"old"`},
	} {
		env := make(map[string]string)
		for _, pair := range strings.Fields(c.environ) {
			name, value, _ := strings.Cut(pair, "=")
			env[name] = value
		}
		secret, before, err := Presented(func(name string) string { return env[name] })
		assert.Equal(t, nil, err)
		assert.Equal(t, c.secret, secret, c)
		assert.Equal(t, c.before, before, c)
	}
}
