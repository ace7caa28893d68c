package clientfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/secure"
)

func TestSecretGoesOnlyToItsCluster(t *testing.T) {
	home := t.TempDir()
	named := filepath.Join(home, "named")
	for path, f := range map[string]File{
		filepath.Join(home, homeFile): {Nodes: []string{"home"}, Secret: "ann:1"},
		named:                         {Nodes: []string{"a", "b"}, Secret: "web:2 "},
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(f.Text()), 0o600))
	}

	for _, c := range []struct {
		given        Given
		uri, file    string // the variables
		addr, secret string // no address: an error
	}{
		{addr: "home:8046", secret: "ann:1"},
		{given: Given{HasSecret: true}, addr: "home:8046"},
		{given: Given{Addr: "home"}, addr: "home", secret: "ann:1"},
		{given: Given{Addr: "home", HasSecret: true}, addr: "home"},
		{given: Given{Addr: "home", HasCA: true}, addr: "home"},
		{given: Given{Addr: "home,other"}, addr: "home,other"},
		{given: Given{Addr: "home:1"}, addr: "home:1"},
		{uri: "home", addr: "home"},
		{uri: "other", addr: "other"},
		{given: Given{HasSecret: true}, file: named, addr: "a:8046,b:8046", secret: "web:2 "},
		{given: Given{Path: named}, uri: "other", addr: "a:8046,b:8046", secret: "web:2 "},
		{given: Given{Addr: "b"}, file: named, addr: "b", secret: "web:2 "},
		{given: Given{Addr: "b,other"}, file: named, addr: "b,other"},
		{uri: "retired:8046,b:8046", file: named, addr: "a:8046,b:8046", secret: "web:2 "},
		{uri: "other,another", file: named},
		{given: Given{Addr: "b:1", Path: named}},
		{uri: "doozer:?ca=a&tlsca=", file: named},
		{file: named + ".missing"},
	} {
		env := map[string]string{"HOME": home, "DOOZER_URI": c.uri, Variable: c.file}
		c.given.Getenv = func(name string) string { return env[name] }
		addr, f, err := c.given.Choose()
		if f == nil {
			f = new(File)
		}
		assert.Equal(t, []any{c.addr, c.secret, c.addr == ""}, []any{addr, f.Secret, err != nil}, c, err)
	}
}

func TestAddressNeedsNoValidDefaultFile(t *testing.T) {
	env := map[string]string{"HOME": t.TempDir()}
	assert.Equal(t, nil, os.WriteFile(filepath.Join(env["HOME"], homeFile), []byte("damaged"), 0o600))
	addr, f, err := Given{Addr: "a", Getenv: func(name string) string { return env[name] }}.Choose()
	assert.Equal(t, []any{"a", (*File)(nil), nil}, []any{addr, f, err})
}

func TestFileNeverTurnsTLSOff(t *testing.T) {
	f, own := File{Path: "/file"}, secure.Files{CA: "/own"}
	assert.Equal(t, secure.Files{}, f.TLS(secure.Files{}))
	assert.Equal(t, own, f.TLS(own))
	f.CAs = []string{"a CA"}
	assert.Equal(t, secure.Files{CA: "/file"}, f.TLS(own))
}

func TestURLsInVariableAreForOtherClients(t *testing.T) {
	choose := func(list string) (string, error) {
		addr, _, err := Given{Getenv: func(key string) string { return map[string]string{"DOOZER_URI": list}[key] }}.Choose()
		return addr, err
	}
	addr, err := choose("a:8046,http://a:8080, https://b:8080,b")
	assert.Equal(t, []any{"a:8046,b", nil}, []any{addr, err})
	_, err = choose("http://a:8080")
	assert.T(t, err != nil && strings.Contains(err.Error(), "DOOZER_URI has only URLs"), err)
}
