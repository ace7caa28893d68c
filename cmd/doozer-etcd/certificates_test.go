package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

func serverFilesOf(f secure.Files, clients string) serverFiles {
	return serverFiles{cert: f.Cert, key: f.Key, ca: clients}
}

// TestTLS lets etcdctl and curl use a server with TLS that requires certificates from clients.
func TestTLS(t *testing.T) {
	t.Parallel()
	testenv.NeedsTool(t, "etcdctl")
	testenv.NeedsTool(t, "curl")
	ca := securetest.New(t, "ca")
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", server: serverFilesOf(ca.Node(t), ca.File())})
	own := ca.Client(t)
	for _, c := range []struct{ script, want string }{
		{`etcdctl --cacert $CA --cert $CERT --key $KEY put a b`, "OK"},
		{
			`curl -sS --cacert $CA --cert $CERT --key $KEY https://$ADDR/v3/kv/range -d '{"key":"YQ=="}'`,
			`"value":"Yg=="`,
		},
		{`curl -sS --cacert $CA --cert $CERT --key $KEY https://$ADDR/health`, `"true"`},
		{`curl -sS --cacert $CA https://$ADDR/health 2>&1 || true`, "certificate required"},
		{`etcdctl --command-timeout=1s --cacert $CA get a 2>&1 || true`, "rror"},
		{`ETCDCTL_ENDPOINTS=http://$ADDR etcdctl --command-timeout=1s get a 2>&1 || true`, "rror"},
	} {
		out := runScript(t, "https://"+addr, strings.NewReplacer("$CA", own.CA, "$CERT", own.Cert, "$KEY", own.Key,
			"$ADDR", addr).Replace(c.script))
		assert.T(t, strings.Contains(out, c.want), c.script, out)
	}
}

// TestRenewal replaces the certificate of a server while it runs. While the files are invalid, the
// old one continues.
func TestRenewal(t *testing.T) {
	t.Parallel()
	ca := securetest.New(t, "ca")
	files := ca.Node(t)
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", server: serverFilesOf(files, "")})
	roots := x509.NewCertPool()
	assert.T(t, roots.AppendCertsFromPEM(readFile(t, ca.File())))
	presented := func() string {
		conn, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: roots, NextProtos: []string{"h2"}})
		assert.Equal(t, nil, err)
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
	}

	first := presented()
	assert.Equal(t, nil, os.WriteFile(files.Cert, []byte("half a certificate"), 0o600))
	assert.Equal(t, first, presented())
	ca.Replace(t, files, time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1")
	assert.NotEqual(t, first, presented())
}

// TestTransportOfProxies sends calls by gRPC and by the JSON API through Go's HTTP transport, which
// also knows HTTP/1.1. Proxies are built on it.
func TestTransportOfProxies(t *testing.T) {
	t.Parallel()
	ca := securetest.New(t, "ca")
	addr, _ := startWith(t, startNode(t), &options{dir: "/etcd", server: serverFilesOf(ca.Node(t), "")})
	roots := x509.NewCertPool()
	assert.T(t, roots.AppendCertsFromPEM(readFile(t, ca.File())))
	c := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}}
	defer c.CloseIdleConnections()

	call, err := proto.Marshal(&pb.PutRequest{Key: []byte("a"), Value: []byte("b")})
	assert.Equal(t, nil, err)
	message := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(call))), call...)
	for _, q := range []struct{ path, kind, body, want string }{
		{pb.KV_Put_FullMethodName, "application/grpc", string(message), ""},
		{"/v3/kv/range", "application/json", `{"key":"YQ=="}`, `"value":"Yg=="`},
	} {
		req, err := http.NewRequestWithContext(patientContext(t), http.MethodPost, "https://"+addr+q.path,
			strings.NewReader(q.body))
		assert.Equal(t, nil, err)
		req.Header.Set("Content-Type", q.kind)
		resp, err := c.Do(req)
		assert.Equal(t, nil, err)
		text, err := io.ReadAll(resp.Body)
		assert.Equal(t, nil, errors.Join(err, resp.Body.Close()))
		assert.T(t, resp.ProtoMajor == 2 && resp.StatusCode == http.StatusOK &&
			strings.Contains(string(text), q.want), resp, string(text))
		assert.Equal(t, q.kind == "application/grpc", resp.Trailer.Get("Grpc-Status") == "0", resp.Trailer)
	}
}

func readFile(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(name)
	assert.Equal(t, nil, err)
	return text
}
