package kubernetes

import (
	"bytes"
	"crypto/tls"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

const adminToken = "the-token-of-the-test"

// apiServer is a running kube-apiserver.
type apiServer struct {
	*testcluster.Process
	t    *testing.T
	url  string
	http *http.Client
}

// startAPIServer starts a kube-apiserver in a directory, and waits until it is ready.
func startAPIServer(t *testing.T, dir string, etcdFlags []string) *apiServer {
	addr, err := testcluster.FreeAddr()
	assert.Equal(t, nil, err)
	host, port, _ := net.SplitHostPort(addr) // it is valid
	files := securetest.New(t, "kubernetes").Node(t)
	roots, err := secure.ReadAuthorities(files.CA)
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, os.WriteFile(dir+"/tokens", []byte(adminToken+",test,test,system:masters\n"), 0o600))

	cmd := exec.Command("kube-apiserver", append([]string{
		"--bind-address=" + host, "--advertise-address=" + host, "--secure-port=" + port,
		"--tls-cert-file=" + files.Cert, "--tls-private-key-file=" + files.Key, "--token-auth-file=tokens",
		"--service-account-key-file=" + files.Cert, "--service-account-signing-key-file=" + files.Key,
		"--service-account-issuer=https://" + addr, "--service-cluster-ip-range=10.96.0.0/16",
		"--endpoint-reconciler-type=none", // it refuses a loopback address
	}, etcdFlags...)...)
	cmd.Dir, cmd.Env = dir, []string{"GOGC=400"}
	p, err := testcluster.Start("kube-apiserver", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Logf("kube-apiserver:\n%s", p.Stderr.Tail())
		}
	})

	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	s := &apiServer{p, t, "https://" + addr, &http.Client{Transport: transport}}
	s.awaitReady()
	return s
}

func (s *apiServer) awaitReady() {
	s.t.Helper()
	assert.Equal(s.t, nil, s.Await(patientContext(s.t), "it is ready", func() bool {
		status, _ := s.call(http.MethodGet, "/readyz", nil)
		return status == http.StatusOK
	}))
}

// send sends a request with an object, which can be nil.
func (s *apiServer) send(method, path string, object any) (*http.Response, error) {
	var body bytes.Buffer
	if object != nil {
		if err := json.NewEncoder(&body).Encode(object); err != nil {
			return nil, err
		}
	}
	request, err := http.NewRequestWithContext(s.t.Context(), method, s.url+path, &body)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+adminToken)
	request.Header.Set("Content-Type", "application/json")
	return s.http.Do(request)
}

// call is send for the whole answer. Without one, the status is 0, and the body is the error.
func (s *apiServer) call(method, path string, object any) (status int, body []byte) {
	answer, err := s.send(method, path, object)
	if err == nil {
		defer answer.Body.Close()
		body, err = io.ReadAll(answer.Body)
	}
	if err != nil {
		return 0, []byte(err.Error())
	}
	return answer.StatusCode, body
}

// get returns the body of a path that has to exist.
func (s *apiServer) get(path string) []byte {
	s.t.Helper()
	status, body := s.call(http.MethodGet, path, nil)
	assert.Equal(s.t, http.StatusOK, status, string(body))
	return body
}

// cacheLists returns a line for each resource that says how often its caches have listed it.
func (s *apiServer) cacheLists() []string {
	s.t.Helper()
	lines := regexp.MustCompile(`(?m)^apiserver_watch_cache_initializations_total.*`).
		FindAllString(string(s.get("/metrics")), -1)
	assert.T(s.t, len(lines) > 30, lines)
	return lines
}
