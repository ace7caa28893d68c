package kubernetes

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/apiserver"
	"github.com/ha/doozer/proto/secure/securetest"
)

// apiServer is a kube-apiserver that ends with its test.
type apiServer struct {
	*apiserver.Server
	t *testing.T
}

// startAPIServer starts a kube-apiserver in a directory, and waits until it is ready.
func startAPIServer(t *testing.T, dir string, etcdFlags []string) *apiServer {
	s, err := apiserver.Start(patientContext(t), dir, securetest.New(t, "kubernetes").Node(t), etcdFlags...)
	assert.Equal(t, nil, err)
	t.Cleanup(func() {
		if s.Kill(); t.Failed() {
			t.Logf("kube-apiserver:\n%s", s.Stderr.Tail())
		}
	})
	return &apiServer{s, t}
}

// get returns the body of a path that has to exist.
func (s *apiServer) get(path string) []byte {
	s.t.Helper()
	status, body := s.Call(s.t.Context(), http.MethodGet, path, nil)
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
