package secure_test

import (
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// A CA can expire before the node's certificate, and is still described then.
func TestCertificatesHaveTheCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		keys, err := secure.Open(securetest.New(t, "root").Sign(t, 365*day, x509.ExtKeyUsageServerAuth, "a"))
		assert.Equal(t, nil, err)
		time.Sleep(334 * day)

		chain, now := keys.Certificates("a:1"), time.Now()
		assert.Equal(t, 2, len(chain))
		own, ca := chain[0], chain[1]
		assert.T(t, own.Addr == "a:1" && !own.CA && !own.IsDue(now) && own.IsDue(now.Add(2*day)), own)
		assert.T(t, ca.Subject == "root" && ca.CA && ca.HasExpired(now), ca)
	})
}
