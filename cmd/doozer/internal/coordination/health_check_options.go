package coordination

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/text/textfile"
)

// The statuses of -check-warn. The ranges are disjoint, so a number says which kind of check it is for.
const (
	maxExitStatus = 255
	minHTTPStatus = 300
	maxHTTPStatus = 599
)

// checkOptions are the flags that all checks of a command share, apart from their times.
type checkOptions struct {
	warn       []int        // the exit statuses and HTTP statuses that are warnings
	headers    []*checkText // each has lines of the form "Name: value"
	ca         *checkText   // nil without -check-ca
	serverName string
}

// checkText is a text that a flag gives directly, or by the name of a file.
type checkText struct {
	file string // "" if text is final
	text string
}

// readOnce makes the text final if its file cannot be read twice, like the pipe of a shell's <(...).
func (t *checkText) readOnce() (err error) {
	if info, statErr := os.Stat(t.file); statErr == nil && !info.Mode().IsRegular() {
		t.text, err = t.read()
		t.file = ""
	}
	return err
}

// read returns the present text.
func (t *checkText) read() (string, error) {
	if t.file == "" {
		return t.text, nil
	}
	return textfile.Read(t.file)
}

func (o *checkOptions) addFlags(fs *flag.FlagSet) {
	fs.Func("check-warn", "these exit or HTTP `statuses` of a check are warnings, as in 1,429", o.addWarnings)
	// A header is checked later, because package flag would print it with the error.
	fs.Func("check-header", "send this `header`, 'Name: value', or the lines of @file, with -check-http; repeatable",
		func(text string) error {
			header := &checkText{text: text}
			if file, isFile := strings.CutPrefix(text, "@"); isFile {
				header = &checkText{file: file}
			}
			o.headers = append(o.headers, header)
			return nil
		})
	fs.Func("check-ca", "-check-http trusts only the CAs in this PEM `file`", func(file string) error {
		o.ca = &checkText{file: file}
		return refuseEmpty(file)
	})
	fs.Func("check-server-name", "-check-http expects a certificate for this `name`", func(name string) error {
		o.serverName = name
		return refuseEmpty(name)
	})
}

func refuseEmpty(value string) error {
	if value == "" {
		return errors.New("it is empty")
	}
	return nil
}

func (o *checkOptions) addWarnings(list string) error {
	for text := range strings.SplitSeq(list, ",") {
		status, _ := strconv.Atoi(strings.TrimSpace(text))
		if status < 1 || maxExitStatus < status && status < minHTTPStatus || status > maxHTTPStatus {
			return fmt.Errorf("%.20q is neither an exit status from 1 to %d, nor an HTTP status from %d to %d",
				text, maxExitStatus, minHTTPStatus, maxHTTPStatus)
		}
		o.warn = append(o.warn, status)
	}
	return nil
}

// prepare reads the files that can be read only once. It refuses an option that none of the checks would use.
func (o *checkOptions) prepare(given checkList) error {
	has := func(name string) bool {
		return slices.ContainsFunc(given, func(c checkFlag) bool { return c.name == name })
	}
	isUsed := func(status int) bool {
		return status <= maxExitStatus && has("check") || status >= minHTTPStatus && has("check-http")
	}
	hasHTTPS := slices.ContainsFunc(given, func(c checkFlag) bool { return c.name == "check-http" && isHTTPS(c.value) })
	switch {
	case o.warn != nil && !slices.ContainsFunc(o.warn, isUsed):
		return errors.New("-check-warn needs -check for an exit status, or -check-http for an HTTP status")
	case o.headers != nil && !has("check-http"):
		return errors.New("-check-header needs -check-http")
	case (o.ca != nil || o.serverName != "") && !hasHTTPS:
		return errors.New("-check-ca and -check-server-name need -check-http with a URL that begins with https://")
	}

	for _, header := range o.headers {
		if err := header.readOnce(); err != nil {
			return fmt.Errorf("-check-header: %w", err)
		}
	}
	if o.ca != nil {
		if err := o.ca.readOnce(); err != nil {
			return fmt.Errorf("-check-ca: %w", err)
		}
	}
	return nil
}

func isHTTPS(url string) bool { return strings.HasPrefix(strings.ToLower(url), "https:") }

// httpTexts are the texts of the flags for one HTTP check, at one time.
type httpTexts struct{ headers, ca string }

// readTexts returns the present texts for the check of a URL.
func (o *checkOptions) readTexts(url string) (texts httpTexts, err error) {
	for _, header := range o.headers {
		text, err := header.read()
		if err == nil && strings.TrimSpace(text) == "" {
			err = errors.New("the header or its file is empty")
		}
		if err != nil {
			return texts, fmt.Errorf("-check-header: %w", err)
		}
		texts.headers += text + "\n"
	}
	if o.ca != nil && isHTTPS(url) {
		if texts.ca, err = o.ca.read(); err != nil {
			return texts, fmt.Errorf("-check-ca: %w", err)
		}
	}
	return texts, nil
}

// newHTTPCheck returns the check of a URL. Each run reads the files again, so that a secret or a CA can be
// rotated without a restart of the server.
func (o *checkOptions) newHTTPCheck(url string) (checkFunc, error) {
	var mu sync.Mutex // guards known and probe
	var known httpTexts
	var probe checkFunc // it is kept while the texts are the same, because it remembers the host's addresses
	current := func() (checkFunc, error) {
		texts, err := o.readTexts(url)
		mu.Lock()
		defer mu.Unlock()
		if err == nil && (probe == nil || texts != known) {
			known = texts
			probe, err = o.newProbe(url, texts)
		}
		return probe, err
	}
	_, err := current()
	return func(ctx context.Context) error {
		run, err := current()
		if err != nil {
			return err
		}
		return run(ctx)
	}, err
}

// newProbe returns the check of a URL with fixed texts. Its errors quote no header.
func (o *checkOptions) newProbe(url string, texts httpTexts) (checkFunc, error) {
	opts := client.HTTPCheckOptions{
		Header: make(http.Header),
		Warn:   slices.DeleteFunc(slices.Clone(o.warn), func(status int) bool { return status < minHTTPStatus }),
	}
	for line := range strings.Lines(texts.headers) {
		switch name, value, hasValue := strings.Cut(strings.TrimSpace(line), ":"); {
		case hasValue:
			opts.Header.Add(name, strings.TrimSpace(value))
		case name != "":
			return nil, errors.New("-check-header: a header has the form 'Name: value', and a file is given as @file")
		}
	}
	if isHTTPS(url) {
		opts.TLS = &tls.Config{ServerName: o.serverName}
	}
	if isHTTPS(url) && o.ca != nil {
		if opts.TLS.RootCAs = x509.NewCertPool(); !opts.TLS.RootCAs.AppendCertsFromPEM([]byte(texts.ca)) {
			return nil, errors.New("-check-ca: the file has no certificate in PEM")
		}
	}
	return client.CheckHTTPWith(url, opts)
}
