package secretenv

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"
)

func TestSourceOf(t *testing.T) {
	path := filepath.Join(t.TempDir(), "login")
	save := func(text string) { assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600)) }
	source := func(variable, file string) *Source {
		env := map[string]string{UserVariable: variable, UserVariable + fileSuffix: file}
		secret, _, _ := Presented(func(name string) string { return env[name] })
		return SourceOf(func(name string) string { return env[name] }, secret)
	}
	save("web:first\n")
	for _, none := range []*Source{source("", ""), source("web:first", ""), source("web:own", path), source("", os.DevNull)} {
		assert.T(t, none == nil && !none.Gave("web:first") && none.Environ() == nil, none)
	}

	alone, inherited := source("", path), source("web:first", path)
	save("DOOZER_USER='web:second'\n")
	for _, s := range []*Source{alone, inherited} {
		assert.T(t, s.Gave("web:first") && !s.Gave("web:second"))
		assert.Equal(t, []string{"DOOZER_USER=web:second"}, s.Environ())
	}
	save("")
	assert.Equal(t, 0, len(alone.Environ()))
}
