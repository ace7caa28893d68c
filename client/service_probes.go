package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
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
	return CheckHTTPWith(rawURL, HTTPCheckOptions{})
}

// HTTPCheckOptions are the options of [CheckHTTPWith].
type HTTPCheckOptions struct {
	// Header is sent with each request, and may have Host. A service can repeat a secret in its answer. So with
	// any other header, the reason of a failure has only the answer's status, and not its text.
	Header http.Header
	// TLS is for a URL with https, for example with RootCAs or ServerName.
	TLS *tls.Config
	// Warn has the statuses, from 300 to 599, that are a warning instead of a failure: see [Warn].
	Warn []int
}

// validate returns an error that quotes no header, since a secret can be in the wrong place.
func (opts *HTTPCheckOptions) validate(u *url.URL) error {
	for name, values := range opts.Header {
		if name == "" || strings.ContainsFunc(name, func(c rune) bool { return !isTokenRune(c) }) {
			return errors.New("the name of a header is empty, or has a character that HTTP does not allow")
		}
		if strings.ContainsFunc(strings.Join(values, ""), func(c rune) bool { return c < ' ' && c != '\t' || c == 0x7f }) {
			return fmt.Errorf("the header %.40s has a line break or a control character", name)
		}
	}
	for _, status := range opts.Warn {
		if status < 300 || status > 599 {
			return fmt.Errorf("the status of a warning is %d, and has to be from 300 to 599", status)
		}
	}
	if opts.TLS != nil && u.Scheme != "https" {
		return errors.New("a CA or a server name needs a URL with https://")
	}
	return nil
}

// isTokenRune reports whether the name of a header can have a character.
func isTokenRune(c rune) bool {
	return ' ' < c && c < 0x7f && !strings.ContainsRune(`"(),/:;<=>?@[\]{}`, c)
}

// CheckHTTPWith is [CheckHTTP] with headers, TLS settings or warnings.
func CheckHTTPWith(rawURL string, opts HTTPCheckOptions) (func(ctx context.Context) error, error) {
	u, err := url.Parse(rawURL)
	if err != nil && strings.Contains(rawURL, "://") && !strings.Contains(rawURL, "@") {
		return nil, fmt.Errorf("health check: %w", innermost(err)) // without the URL, which may have a password
	}
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, errors.New("health check: the URL is not of the form http://host:port/path")
	}

	if err := opts.validate(u); err != nil {
		return nil, fmt.Errorf("health check: %w", err)
	}

	p := &httpProbe{url: u, header: make(http.Header), secrets: secretsInURL(u), warn: slices.Clone(opts.Warn)}
	for name, values := range opts.Header {
		for _, value := range values {
			p.addHeader(name, value)
		}
	}
	if p.header.Values("User-Agent") == nil {
		p.header.Set("User-Agent", "doozer-health-check")
	}
	p.client = &http.Client{
		Transport: &http.Transport{
			DialContext: lookup.New(context.Background()).Dial, TLSClientConfig: opts.TLS.Clone(),
			DisableKeepAlives: true, MaxResponseHeaderBytes: maxCheckHeader,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return p.run, nil
}

// httpProbe is a health check that sends a GET request.
type httpProbe struct {
	client    *http.Client
	url       *url.URL
	host      string // the header Host; "" for that of the URL
	header    http.Header
	warn      []int
	secrets   []string // the texts at which a reason ends
	hidesText bool     // a reason has nothing of an answer but its status
}

// addHeader adds a header to the requests, and treats it as a secret unless it is Host.
func (p *httpProbe) addHeader(name, value string) {
	if strings.EqualFold(name, "Host") {
		p.host = value
		return
	}
	p.header.Add(name, value)
	p.hidesText = true
	for _, part := range append(strings.Fields(value), value) { // for errors that quote a malformed answer
		if len(part) >= leastSecret {
			p.secrets = append(p.secrets, part)
		}
	}
}

// run sends the request once.
func (p *httpProbe) run(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url.String(), nil)
	if err != nil {
		return err
	}
	req.Header, req.Host = p.header.Clone(), cmp.Or(p.host, req.Host)
	resp, err := p.client.Do(req)
	if err != nil {
		err = innermost(err)
		if text := cutAtSecret(err.Error(), p.secrets); text != err.Error() {
			err = errors.New(text)
		}
		return fmt.Errorf("GET %s: %w", withoutSecrets(p.url), err)
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 == 2 {
		return nil
	}

	text := describeStatus(resp)
	if !p.hidesText {
		text = cutAtSecret(describeResponse(resp), p.secrets)
	}
	if err = fmt.Errorf("GET %s: %s", withoutSecrets(p.url), text); slices.Contains(p.warn, resp.StatusCode) {
		return Warn(err)
	}
	return err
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

// describeStatus returns the status of a response with its standard text, as in "404 Not Found".
func describeStatus(resp *http.Response) string {
	return strings.TrimSpace(fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode)))
}

// describeResponse returns the status of a response, with the beginning of its text or the target
// of a redirect.
func describeResponse(resp *http.Response) string {
	status := describeStatus(resp)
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
