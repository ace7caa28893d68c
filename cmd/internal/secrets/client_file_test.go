package secrets

import (
	"encoding/pem"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/test/kit/memcluster"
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
		file, tls := ClientFile{Path: c.flag}, client.Files{}
		_, err := file.Choose(c.addr, &tls)
		assert.Equal(t, nil, err)
		cfg := file.Apply(client.Config{TLS: tls})
		assert.Equal(t, []bool{c.applies, c.applies}, []bool{cfg.TLS.CA != "", cfg.Secret != ""}, c)
	}
}
