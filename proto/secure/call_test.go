package secure

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestCAOfAnotherInitIsNamed(t *testing.T) {
	cert, key, err := NewAuthority("prod")
	assert.Equal(t, nil, err)
	s, err := findSigner([]string{cert}, key)
	assert.Equal(t, nil, err)
	own, err := s.issueCertificate(nil, time.Now(), time.Hour)
	assert.Equal(t, nil, err)
	_, err = own.Leaf.Verify(x509.VerifyOptions{Roots: x509.NewCertPool()})
	assert.T(t, strings.Contains(explainError(err).Error(), "another cluster file"), err)
}
