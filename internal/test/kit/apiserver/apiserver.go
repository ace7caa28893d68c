// Package apiserver runs a real kube-apiserver on the loopback, without controllers or a kubelet.
package apiserver

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
)

// Program is looked up in PATH.
const Program = "kube-apiserver"

// Server is a running kube-apiserver.
type Server struct {
	*testcluster.Process
	URL   string
	Token string // of an administrator

	http *http.Client
}

// Start starts a server in a directory, with a certificate for the loopback, and waits until it is
// ready. The context limits only that. The flags must name its etcd. The caller must kill it.
func Start(ctx context.Context, dir string, files secure.Files, flags ...string) (*Server, error) {
	addr, err := testcluster.FreeAddr()
	if err != nil {
		return nil, err
	}
	roots, err := secure.ReadAuthorities(files.CA)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	s := &Server{URL: "https://" + addr, Token: rand.Text(), http: &http.Client{Transport: transport}}
	if err := os.WriteFile(filepath.Join(dir, "tokens"), []byte(s.Token+",test,test,system:masters\n"), 0o600); err != nil {
		return nil, err
	}

	host, port, _ := net.SplitHostPort(addr) // it is valid
	cmd := exec.Command(Program, append([]string{
		"--bind-address=" + host, "--advertise-address=" + host, "--secure-port=" + port,
		"--tls-cert-file=" + files.Cert, "--tls-private-key-file=" + files.Key, "--token-auth-file=tokens",
		"--service-account-key-file=" + files.Cert, "--service-account-signing-key-file=" + files.Key,
		"--service-account-issuer=" + s.URL, "--service-cluster-ip-range=10.96.0.0/16",
		"--endpoint-reconciler-type=none",            // it refuses a loopback address
		"--disable-admission-plugins=ServiceAccount", // no controller creates the accounts
	}, flags...)...)
	cmd.Dir, cmd.Env = dir, []string{"GOGC=400"}
	if s.Process, err = testcluster.Start(Program, cmd); err != nil {
		return nil, err
	}
	if err := s.AwaitReady(ctx); err != nil {
		s.Kill()
		return nil, err
	}
	return s, nil
}

// AwaitReady waits until the server passes its readiness checks.
func (s *Server) AwaitReady(ctx context.Context) error {
	return s.Await(ctx, "it is ready", func() bool {
		time.Sleep(100 * time.Millisecond) // each check takes processor time from the start
		status, _ := s.Call(ctx, http.MethodGet, "/readyz", nil)
		return status == http.StatusOK
	})
}

// Send sends a request with an object, which can be nil.
func (s *Server) Send(ctx context.Context, method, path string, object any) (*http.Response, error) {
	var body bytes.Buffer
	if object != nil {
		if err := json.NewEncoder(&body).Encode(object); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, s.URL+path, &body)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+s.Token)
	request.Header.Set("Content-Type", "application/json")
	return s.http.Do(request)
}

// Call is Send for the whole answer. Without one, the status is 0, and the body is the error.
func (s *Server) Call(ctx context.Context, method, path string, object any) (status int, body []byte) {
	answer, err := s.Send(ctx, method, path, object)
	if err == nil {
		defer answer.Body.Close()
		body, err = io.ReadAll(answer.Body)
	}
	if err != nil {
		return 0, []byte(err.Error())
	}
	return answer.StatusCode, body
}
