package secure_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// Replaced files are used for new connections after the next check. Files that are damaged,
// incomplete, of another authority or for another host are ignored, with one warning.
func TestReload(t *testing.T) {
	ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
	files := ours.Node(t)
	e := listen(t, files, false)
	assert.Equal(t, nil, e.keys.At("127.0.0.1"))
	says(t, e.keys.At("10.0.0.1"), "not 10.0.0.1: the certificate has to name the host at which others dial this node")
	ended, end := context.WithCancel(t.Context()) // so that Watch looks once
	end()
	log := new(lines)
	serial := func() string {
		c, err := e.call(t, secure.Files{CA: ours.File()}, e.addr)
		assert.Equal(t, nil, err)
		echoes(t, c, "hello")
		return c.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
	}

	held, err := e.call(t, secure.Files{CA: ours.File()}, e.addr)
	assert.Equal(t, nil, err)
	first := serial()
	look := func() {
		for range 3 {
			e.keys.Watch(ended, slog.New(slog.NewTextHandler(log, nil)))
		}
	}

	for _, c := range []struct {
		want   string
		change func()
	}{
		{"unknown authority", func() { others.Replace(t, files, time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1") }},
		{"not 127.0.0.1", func() { ours.Replace(t, files, time.Hour, x509.ExtKeyUsageServerAuth, "10.0.0.1") }},
		{"cannot be read", func() { assert.Equal(t, nil, os.Truncate(files.Cert, 100)) }},
		{"no such file", func() { assert.Equal(t, nil, os.Remove(files.Key)) }},
	} {
		c.change()
		log.Reset()
		look()
		assert.Equal(t, 1, log.count("keeping the previous one"), log.String())
		assert.Equal(t, 1, log.count(c.want), c.want, log.String())
		assert.Equal(t, first, serial())
	}

	ours.Replace(t, files, time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1")
	look()
	assert.Equal(t, 1, log.count("loaded a new certificate"), log.String())
	assert.NotEqual(t, first, serial())
	echoes(t, held, "still there")
}

// A Caller uses the file as it is at each call.
func TestCallerNoticesReplacedFile(t *testing.T) {
	ours, others := securetest.New(t, "ours"), securetest.New(t, "others")
	e, path := listen(t, ours.Node(t), false), t.TempDir()+"/ca.pem"
	caller := secure.NewCaller(secure.Files{CA: path})
	callWith := func(ca *securetest.Authority) error {
		text, err := os.ReadFile(ca.File())
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, os.WriteFile(path, text, 0o600))
		_, err = caller.Call(t.Context(), dial(t, e.addr), e.addr)
		return err
	}

	assert.Equal(t, nil, callWith(ours))
	assert.Equal(t, nil, callWith(ours))
	says(t, callWith(others), "unknown authority")
	assert.Equal(t, nil, callWith(ours))
	assert.Equal(t, nil, os.Remove(path))
	says(t, caller.Usable(), "no such file")
}

// The warning says whether the certificate will expire, or has expired.
func TestRemindTellsExpiredFromExpiring(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, err := secure.Open(securetest.New(t, "ours").Node(t))
		assert.Equal(t, nil, err)
		time.Sleep(time.Until(keys.Expires()) - time.Second)
		for _, want := range []string{"the certificate expires soon", "the certificate has expired"} {
			log := new(lines)
			keys.Remind(slog.New(slog.NewTextHandler(log, nil)))
			assert.Equal(t, 1, log.count(want), log.String())
			time.Sleep(2 * time.Second)
		}
	})
}

// lines is a log that keeps its lines.
type lines struct{ bytes.Buffer }

func (l *lines) count(text string) int { return strings.Count(l.String(), text) }
