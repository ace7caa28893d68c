package clients

import (
	"cmp"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/ext/webtest"
)

// echoSecrets accepts one login at /health. Its other routes fail, and repeat a part of the request.
func echoSecrets(w http.ResponseWriter, r *http.Request) {
	user, password, _ := r.BasicAuth()
	if r.URL.Path != "/health" || user != "monitor" || password != "sesame/ä@" {
		http.Error(w, "bad "+map[string]string{
			"/target": r.RequestURI, "/value": r.FormValue("key"),
			"/password": password, "/header": r.Header.Get("Authorization"),
		}[r.URL.Path], http.StatusForbidden)
	}
}

// A check with a header, a CA and a server name warns, and its instance stays listed with its metadata.
func TestHealthCheckWithOptions(t *testing.T) {
	t.Parallel()
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token := r.Header.Get("X-Token"); token != "right" || r.Host != "web" {
			http.Error(w, "wrong token "+token, http.StatusTooManyRequests)
		}
	}))
	service.Config.ErrorLog = log.New(io.Discard, "", 0)
	service.StartTLS()
	t.Cleanup(service.Close)
	url, ca := service.URL+"/health", filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Certificate().Raw})
	assert.Equal(t, nil, os.WriteFile(ca, text, 0o600))

	t.Run("python", func(t *testing.T) {
		inBothPythonClients(t, func(t *testing.T, runner []string) {
			checkPython(t, nil, append(runner, pythonTests+"check_options.py", webtest.StartLoneNode(t).Web, url, ca)...)
		})
	})
	t.Run("typescript", func(t *testing.T) {
		runNodeTest(t, "check_options.mjs", webtest.StartLoneNode(t).Web, url, ca)
	})
}

// All clients send the login in the URL of a health check, and no reason has a login or a query.
func TestHealthCheckKeepsSecrets(t *testing.T) {
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(echoSecrets))
	defer service.Close()
	base := "http://monitor:sesame%2F%C3%A4%40@" + service.Listener.Addr().String()
	var urls, endings []string
	for _, c := range [][2]string{
		{base + "/health", "healthy"},
		{base + "/target?k=sesame", "bad /target..."},
		{base + "/value?key=sesame-street", "bad ..."},
		{base + "/password", "bad ..."},
		{base + "/header", "bad Basic ..."},
		{strings.Replace(base, "%2F", "/", 1), "http://host:port/path"},
	} {
		urls, endings = append(urls, c[0]), append(endings, c[1])
	}
	check := func(t *testing.T, i int, result string) {
		assert.T(t, strings.HasSuffix(result, endings[i]) && !strings.Contains(result, "sesame"), urls[i], result)
	}
	checkOutput := func(t *testing.T, language, program string) {
		out, err := exec.CommandContext(t.Context(), language, append([]string{program}, urls...)...).CombinedOutput()
		results := strings.Split(strings.TrimSpace(string(out)), "\n")
		assert.T(t, err == nil && len(results) == len(urls), err, results)
		for i, result := range results {
			check(t, i, result)
		}
	}

	t.Run("go", func(t *testing.T) {
		for i, url := range urls {
			run, err := client.CheckHTTP(url)
			if err == nil {
				err = cmp.Or(run(t.Context()), errors.New("healthy"))
			}
			check(t, i, err.Error())
		}
	})
	t.Run("python", func(t *testing.T) {
		usePython(t)
		checkOutput(t, "python3", pythonTests+"health.py")
	})
	t.Run("typescript", func(t *testing.T) {
		checkOutput(t, "node", webtest.BundleTypeScript(t, "tests/health.mjs")+"/health.mjs")
	})
}
