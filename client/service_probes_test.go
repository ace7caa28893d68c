package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestCheckHTTPWithOptions(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if token := r.Header.Get("X-Token"); token != "right" || r.Host != "web" {
			http.Error(w, "wrong token "+token, http.StatusTooManyRequests)
		}
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	cas := x509.NewCertPool()
	cas.AddCert(s.Certificate())
	check := func(token, name string, warn ...int) error {
		run, err := CheckHTTPWith(s.URL, HTTPCheckOptions{
			Header: http.Header{"x-token": {token}, "host": {"web"}}, Warn: warn,
			TLS: &tls.Config{RootCAs: cas, ServerName: name},
		})
		assert.Equal(t, nil, err)
		return run(t.Context())
	}

	assert.Equal(t, nil, check("right", "example.com"))
	assert.T(t, errors.As(check("right", "other.test"), new(x509.HostnameError)))
	failure, warning := check("s3", ""), check("s3", "", 429)
	assert.Equal(t, "GET "+s.URL+": 429 Too Many Requests", failure.Error())
	assert.T(t, !IsWarning(failure) && IsWarning(warning) && warning.Error() == failure.Error(), warning)

	for _, bad := range []HTTPCheckOptions{
		{Header: http.Header{"Bearer s3cret": {""}}}, {Header: http.Header{"A": {"s3cret\r\nB: c"}}},
		{Warn: []int{200}}, {TLS: new(tls.Config)},
	} {
		_, err := CheckHTTPWith("http://127.0.0.1/", bad)
		assert.T(t, err != nil && !strings.Contains(err.Error(), "s3cret"), err)
	}
}

func TestWarningHidesNoFailure(t *testing.T) {
	warning := Warn(io.EOF)
	assert.T(t, Warn(nil) == nil && errors.Is(warning, io.EOF))
	assert.T(t, IsWarning(fmt.Errorf("disk: %w", warning)) && IsWarning(errors.Join(warning, warning)))
	assert.T(t, !IsWarning(errors.Join(warning, io.EOF)) && !IsWarning(nil))
}

// A warning counts as a success, outlasts a single failure, and changes its text rarely.
func TestHealthWithWarnings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		warn, fail := func(text string) error { return Warn(errors.New(text)) }, errors.New("down")
		results := []error{warn("a"), warn("b"), fail, warn("c"), nil, warn("d"), fail, fail, warn("d")}
		var states, reports []string
		check := HealthCheck{
			Interval: 4 * time.Second, Timeout: time.Second, Failures: 2,
			Run:    func(context.Context) error { return results[len(states)] },
			Warned: func(reason error) { reports = append(reports, fmt.Sprint(reason)) },
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		check.repeat(ctx, func(_ error, h *serviceHealth, _ bool) bool {
			if states = append(states, h.reason+"/"+h.warning); len(states) == len(results) {
				cancel()
			}
			return true
		})
		assert.Equal(t, strings.Fields("/a /a /a /c / /d /d down/ /d"), states)
		assert.Equal(t, strings.Fields("a c <nil> d d"), reports)
	})
}
