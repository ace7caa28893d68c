package client

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/sys/lookup"
)

// Limits on the answers of services.
const (
	maxCheckHeader = 64 << 10 // bytes of an HTTP header
	maxCheckBody   = 300      // bytes of an HTTP body that are read to explain a failed check
)

// CheckHTTP returns a function for [HealthCheck] that sends a GET request. The service works if the
// status is 2xx.
//
// Each request uses a connection of its own, and no proxy. A redirect is not followed, because
// another server would answer for the service, and counts as a failure. Certificates are verified.
func CheckHTTP(rawURL string) (func(ctx context.Context) error, error) {
	u, err := url.Parse(rawURL)
	if err != nil && strings.Contains(rawURL, "://") && !strings.Contains(rawURL, "@") {
		return nil, fmt.Errorf("health check: %w", innermost(err)) // without the URL, which may have a password
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("health check: the URL is not of the form http://host:port/path")
	}

	shown, secrets := withoutSecrets(u), secretsInURL(u)
	c := &http.Client{
		Transport: &http.Transport{
			DialContext:       lookup.New(context.Background()).Dial,
			DisableKeepAlives: true, MaxResponseHeaderBytes: maxCheckHeader,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}

	return func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
		if err != nil {
			return err
		}
		req.Header.Set("User-Agent", "doozer-health-check")
		resp, err := c.Do(req)
		if err != nil {
			err = innermost(err)
			if text := cutAtSecret(err.Error(), secrets); text != err.Error() {
				err = errors.New(text)
			}
			return fmt.Errorf("GET %s: %w", shown, err)
		}
		defer resp.Body.Close()
		if resp.StatusCode/100 == 2 {
			return nil
		}
		return fmt.Errorf("GET %s: %s", shown, cutAtSecret(describeResponse(resp), secrets))
	}, nil
}

// withoutSecrets returns the parts of a URL that have no secrets.
func withoutSecrets(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String()
}

// leastSecret is the number of leading bytes by which a secret is recognized in a service's answer. A
// shorter value in a URL's query is not treated as a secret by itself.
const leastSecret = 8

// secretsInURL returns the login and the query, in the forms in which a service receives them.
func secretsInURL(u *url.URL) (secrets []string) {
	if u.RawQuery != "" {
		secrets = append(secrets, "?"+u.RawQuery)
	}
	for _, values := range u.Query() {
		for _, value := range values {
			if len(value) >= leastSecret {
				secrets = append(secrets, value)
			}
		}
	}
	password, _ := u.User.Password()
	if secret := cmp.Or(password, u.User.Username()); secret != "" {
		secrets = append(secrets, secret, base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password)))
	}
	return secrets
}

// cutAtSecret ends a text where a secret begins: a service may repeat the request in its answer,
// also in part.
func cutAtSecret(text string, secrets []string) string {
	for _, secret := range secrets {
		if before, _, found := strings.Cut(text, secret[:min(len(secret), leastSecret)]); found {
			text = before + "..."
		}
	}
	return text
}

// describeResponse returns the status of a response, with the beginning of its text or the target
// of a redirect.
func describeResponse(resp *http.Response) string {
	status := strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode)))
	if target, err := resp.Location(); err == nil {
		return status + ", and redirects are not followed: " + withoutSecrets(target)
	}
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/plain") {
		return status
	}

	// after an error, the first part of the body is enough
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxCheckBody))
	if text := strings.TrimSpace(string(body)); text != "" &&
		!strings.EqualFold(text, http.StatusText(resp.StatusCode)) {
		return status + ": " + text
	}
	return status
}

// CheckTCP returns a function for [HealthCheck] that connects to an address, host:port, and closes
// the connection. The service works if it accepts.
func CheckTCP(addr string) (func(ctx context.Context) error, error) {
	if !conn.IsHostPort(addr) {
		return nil, fmt.Errorf("health check: %.80q is not of the form host:port", addr)
	}
	names := lookup.New(context.Background())
	return func(ctx context.Context) error {
		conn, err := names.Dial(ctx, "tcp", addr)
		if err != nil {
			return fmt.Errorf("connect to %s: %w", addr, innermost(err))
		}
		return conn.Close()
	}, nil
}

// innermost returns the cause of a network error. The texts around it have a new port number each
// time, and the URL with its secrets.
func innermost(err error) error {
	var whole *url.Error
	if errors.As(err, &whole) {
		err = cmp.Or(whole.Err, err)
	}
	var op *net.OpError
	if errors.As(err, &op) {
		err = cmp.Or(op.Err, err)
	}
	return err
}
