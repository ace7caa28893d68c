package e2e

import (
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
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// A node knows when the certificate of another one expires.
func TestCertificatesOfOtherNodes(t *testing.T) {
	t.Parallel()
	ca := securetest.New(t, "ca")
	flags := func(life time.Duration) []string {
		return tlsFlags(ca.Sign(t, life, x509.ExtKeyUsageServerAuth, "127.0.0.1"))
	}
	a := startServing(t, "doozerd", nil, "A", flags(1000*time.Hour)...)
	b := startServing(t, "doozerd", nil, "B", append(flags(14*time.Minute), "-a", a.addr)...)
	c, err := client.Config{TLS: secure.Files{CA: ca.File()}, Pinned: true}.Dial(timed(t), a.addr)
	assert.Equal(t, nil, err)
	defer c.Close()

	poll.UntilNil(t, "A has both chains, and the verdict names B", func() error {
		st, err := c.Status(timed(t))
		if err != nil {
			return err
		}
		_, errs, _ := runs(t, nil, "", "doozer", "-a", a.addr, "-tlsca", ca.File(), "status")
		assert.T(t, !strings.Contains(errs, "the certificate of "+a.addr), errs)
		if len(st.Certificates) != 4 || !strings.Contains(errs, "the certificate of "+b.addr+" expires at") {
			return fmt.Errorf("%v: %s", st.Certificates, errs)
		}
		return nil
	})
}

func TestStatusNamesExpiredCertificate(t *testing.T) {
	t.Parallel()
	files := securetest.New(t, "ca").Sign(t, -time.Hour, x509.ExtKeyUsageServerAuth, "127.0.0.1")
	pair, err := secure.ReadPair(files.Cert, files.Key)
	assert.Equal(t, nil, err)
	node := httptest.NewUnstartedServer(nil)
	node.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"doozer"}}
	node.Config.ErrorLog = log.New(io.Discard, "", 0)
	node.StartTLS()
	defer node.Close()

	addr := node.Listener.Addr().String()
	poll.UntilNil(t, "the handshake ends in time", func() error {
		_, errs, status := runs(t, nil, "", "doozer", "-a", addr, "-tlsca", files.CA, "status")
		assert.Equal(t, 69, status)
		if !strings.Contains(errs, "down: the certificate of "+addr+" expired at") {
			return errors.New(errs)
		}
		return nil
	})
}

// Otherwise any stranger could wake the operator. There are more logins than places for clients.
func TestFailedLoginsLeaveClusterWell(t *testing.T) {
	t.Parallel()
	env := []string{"DOOZER_RWSECRET=rw", "DOOZER_ROSECRET=ro", "DOOZER_METRICS_SECRET=monitor"}
	n := startServing(t, "doozerd", env, "A", "-w", "127.0.0.1:0", "-max-clients", "10")
	health := func(secret string) string {
		resp, err := http.Get(strings.Replace(strings.TrimSuffix(n.web, "/"), "//", "//:"+secret+"@", 1) + "/v1/health")
		assert.Equal(t, nil, err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		assert.Equal(t, nil, err)
		return string(text)
	}
	for range 60 {
		_, err := client.Config{Secret: "wrong"}.Dial(timed(t), n.addr)
		assert.NotEqual(t, nil, err)
		assert.T(t, strings.Contains(health("wrong"), "permission denied"))
	}
	poll.UntilNil(t, "the node reports in time", func() error {
		text := health("monitor")
		if strings.Contains(text, `"stuck"`) {
			return errors.New(text)
		}
		assert.T(t, strings.HasPrefix(text, `{"state":"well"`), text)
		return nil
	})
}
