package coordination

import (
	"encoding/pem"
	"flag"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

func parseChecks(args ...string) (*healthFlags, error) {
	health, fs := new(healthFlags), new(flag.FlagSet)
	fs.SetOutput(io.Discard)
	health.addFlags(fs, "", "")
	if err := fs.Parse(args); err != nil {
		return nil, err
	}
	return health, health.chooseCheck(nil)
}

func TestCheckFollowsItsHeaderFile(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/down" {
			w.WriteHeader(http.StatusServiceUnavailable)
		} else if r.Header.Get("Authorization") != "Bearer new" || r.Host != "web" || r.TLS.ServerName != "example.com" {
			http.Error(w, r.Header.Get("Authorization"), http.StatusTooManyRequests)
		}
	}))
	defer s.Close()
	ca, headers := filepath.Join(t.TempDir(), "ca.pem"), filepath.Join(t.TempDir(), "headers")
	write := func(file, text string) { assert.Equal(t, nil, os.WriteFile(file, []byte(text), 0o600)) }
	write(ca, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	write(headers, "Authorization: Bearer old\r\n\r\n")
	args := []string{
		"-check-http", s.URL, "-check-ca", ca, "-check-server-name", "example.com", "-check-timeout", "1m",
		"-check-header", "@" + headers, "-check-header", "Host: web", "-check-warn", "1,429",
	}
	one, err := parseChecks(args...)
	assert.Equal(t, nil, err)
	err = one.check.Run(t.Context())
	assert.T(t, client.IsWarning(err) && err.Error() == "GET "+s.URL+": 429 Too Many Requests", err)

	two, err := parseChecks(append(args, "-check-http", s.URL+"/down")...)
	assert.Equal(t, nil, err)
	err = two.check.Run(t.Context())
	assert.T(t, !client.IsWarning(err) && strings.HasPrefix(err.Error(), "check 2 of 2"), "a warning hides a failure:", err)

	write(headers, "")
	assert.Equal(t, "-check-header: the header or its file is empty", one.check.Run(t.Context()).Error())
	write(headers, "Authorization: Bearer new")
	assert.Equal(t, nil, one.check.Run(t.Context()))
}

func TestBadOptionsOfChecks(t *testing.T) {
	const http, https = "-check-http=http://127.0.0.1/", "-check-http=https://127.0.0.1/"
	for want, args := range map[string][]string{
		"neither an exit status":  {"-check=true", "-check-warn=0"},
		"-check-warn needs":       {http, "-check-warn=1"},
		"-check-header needs":     {"-check=true", "-check-header=A: s3cret"},
		"has the form":            {http, "-check-header=Bearer s3cret"},
		"the name of a header":    {http, "-check-header=Bearer s3cret: x"},
		"-check-header: ":         {http, "-check-header=@" + filepath.Join(t.TempDir(), "missing")},
		"begins with https://":    {http, "-check-server-name=web"},
		"has no certificate in P": {https, "-check-ca=health_check.go"},
	} {
		_, err := parseChecks(args...)
		assert.T(t, err != nil && strings.Contains(err.Error(), want) && !strings.Contains(err.Error(), "s3cret"), args, err)
	}
}
