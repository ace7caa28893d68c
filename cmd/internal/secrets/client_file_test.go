package secrets

import (
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/memcluster"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/internal/text/variables"
	"github.com/ha/doozer/peer"
)

func TestLeftoverFileYieldsToPlainNodeOnLoopback(t *testing.T) {
	secureNode, stoppingNode := httptest.NewTLSServer(nil), httptest.NewUnstartedServer(nil)
	defer secureNode.Close()
	stoppingNode.Config.ConnState = func(c net.Conn, _ http.ConnState) { c.Close() }
	stoppingNode.Start()
	defer stoppingNode.Close()
	secure, stopping := secureNode.Listener.Addr().String(), stoppingNode.Listener.Addr().String()
	plain := memcluster.StartNode(t, peer.Config{Addr: "127.0.0.1:0"}).Addr

	home := t.TempDir()
	t.Setenv("HOME", home)
	path := filepath.Join(home, ".doozer-client")
	f := clientfile.File{
		Nodes: []string{plain, secure, stopping, "db.invalid:8046"}, Secret: "ann:1",
		CAs: []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secureNode.Certificate().Raw}))},
	}
	assert.Equal(t, nil, os.WriteFile(path, []byte(f.Text()), 0o600))

	for _, c := range []struct {
		addr, flag, variable string
		applies              bool
	}{
		{addr: plain},
		{addr: secure, applies: true},
		{addr: stopping, applies: true},
		{applies: true},
		{addr: plain, flag: path, applies: true},
		{addr: plain, variable: path, applies: true},
		{addr: plain + ",db.invalid", applies: true},
	} {
		t.Setenv(clientfile.Variable, c.variable)
		if c.variable == "" {
			testenv.Unsetenv(t, clientfile.Variable)
		}
		file, tls := ClientFile{Path: c.flag}, client.Files{}
		_, err := file.Choose(c.addr, &tls)
		assert.Equal(t, nil, err)
		cfg := file.Apply(client.Config{TLS: tls})
		assert.Equal(t, []bool{c.applies, c.applies}, []bool{cfg.TLS.CA != "", cfg.Secret != ""}, c)
	}
}

// With a misspelt variable, a tool would use the secret of a default file.
func TestUnknownVariableKeepsDefaultLoginAway(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	path := filepath.Join(home, ".doozer-client")
	f := clientfile.File{Nodes: []string{"db.invalid:8046"}, Secret: "ann:1"}
	assert.Equal(t, nil, os.WriteFile(path, []byte(f.Text()), 0o600))
	t.Setenv("DOOZER_USER_PATH", "x")
	_, err := new(ClientFile).Choose("db.invalid", new(client.Files))
	assert.T(t, errors.As(err, new(cli.UsageError)) && strings.Contains(err.Error(), "DOOZER_USER_PATH"), err)

	_, err = (&ClientFile{Path: path}).Choose("", new(client.Files))
	assert.Equal(t, nil, err)
	_, err = new(ClientFile).Choose("other.invalid", new(client.Files))
	assert.Equal(t, nil, err)
	t.Setenv("DOOZER_USER", "bob:2")
	_, err = new(ClientFile).Choose("db.invalid", new(client.Files))
	assert.Equal(t, nil, err)
}

// The CA of a default file must not follow a command to the cluster that the command names.
func TestCommandInheritsOnlyTLSFlags(t *testing.T) {
	node := httptest.NewTLSServer(nil)
	defer node.Close()
	home := t.TempDir()
	t.Setenv("HOME", home)
	path := filepath.Join(home, ".doozer-client")
	f := clientfile.File{
		Nodes: []string{"db.invalid:8046"}, Secret: "ann:1",
		CAs: []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw}))},
	}
	assert.Equal(t, nil, os.WriteFile(path, []byte(f.Text()), 0o600))

	var file ClientFile
	_, err := file.Choose("", new(client.Files))
	want := append(os.Environ(), "DOOZER_INHERITED_URI=db.invalid:8046", "DOOZER_INHERITED_FILE="+path)
	assert.Equal(t, []any{want, nil}, []any{file.Environ(), err})
	_, err = file.Choose("other.invalid", &client.Files{CA: "ca.pem"})
	assert.T(t, err == nil && slices.Contains(file.Environ(), "DOOZER_TLSCA=ca.pem"), err)
	assert.T(t, !slices.Contains(file.Environ(), "DOOZER_TLSCERT="))

	// A script that unsets DOOZER_URI withholds the secret from its programs.
	_, err = file.Choose("doozer:?sk=hush&ca=other.invalid", new(client.Files))
	rest := variables.Environ(file.Environ()).With("DOOZER_URI=")
	assert.T(t, err == nil && !strings.Contains(strings.Join(rest, " "), "hush"), err)
}

func TestCopiesPreferOpenReads(t *testing.T) {
	const password = "a secret of twenty-six letters"
	for _, c := range []struct {
		readers, inFile string
		stays           bool
	}{
		{"", "ann:" + password, false},
		{"ro", "ann:" + password, true},
		{"", "rw", true},
	} {
		guard, err := access.New("rw", c.readers)
		assert.Equal(t, nil, err)
		addr := memcluster.StartNode(t, peer.Config{Secrets: guard.WithOpenReads()}).Addr
		admin, err := client.Config{Secret: "rw"}.Dial(t.Context(), addr)
		assert.Equal(t, nil, err)
		defer admin.Close()
		secret, err := rights.NewSecret("1", password)
		assert.Equal(t, nil, err)
		_, err = admin.Set(t.Context(), rights.FilePath("ann"), client.Clobber, []byte(secret.String()+"\nread /a"))
		assert.Equal(t, nil, err)

		home := t.TempDir()
		t.Setenv("HOME", home)
		f := clientfile.File{Nodes: []string{addr}, Secret: c.inFile}
		assert.Equal(t, nil, os.WriteFile(filepath.Join(home, ".doozer-client"), []byte(f.Text()), 0o600))
		var file ClientFile
		_, err = file.Choose(addr, new(client.Files))
		assert.Equal(t, nil, err)
		file.PreferOpenReads(t.Context(), file.Apply(client.Config{}), addr)
		assert.Equal(t, c.stays, file.Apply(client.Config{}).Secret != "", c)
	}
}
