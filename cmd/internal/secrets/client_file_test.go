package secrets

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
)

func TestLeftoverFileYieldsToPlainNodeOnLoopback(t *testing.T) {
	plainNode, secureNode := httptest.NewServer(nil), httptest.NewTLSServer(nil)
	defer plainNode.Close()
	defer secureNode.Close()
	plain, secure := plainNode.Listener.Addr().String(), secureNode.Listener.Addr().String()

	home := t.TempDir()
	t.Setenv("HOME", home)
	path := filepath.Join(home, ".doozer-client")
	f := clientfile.File{
		Nodes: []string{plain, secure, "db.invalid:8046"}, Secret: "ann:1",
		CAs: []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secureNode.Certificate().Raw}))},
	}
	assert.Equal(t, nil, os.WriteFile(path, []byte(f.Text()), 0o600))

	for _, c := range []struct {
		addr, flag, variable string
		applies              bool
	}{
		{addr: plain},
		{addr: secure, applies: true},
		{applies: true},
		{addr: plain, flag: path, applies: true},
		{addr: plain, variable: path, applies: true},
		{addr: plain + ",db.invalid", applies: true},
	} {
		t.Setenv(clientfile.Variable, c.variable)
		file, tls := ClientFile{Path: c.flag}, client.Files{}
		_, err := file.Choose(c.addr, &tls)
		assert.Equal(t, nil, err)
		cfg := file.Apply(client.Config{TLS: tls})
		assert.Equal(t, []bool{c.applies, c.applies}, []bool{cfg.TLS.CA != "", cfg.Secret != ""}, c)
	}
}
