package manual_test

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"
)

// The page explains only messages that exist: those of the programs, and some of Go and the system.
// If a message changes in the code, the page must change, too.
func TestMessagesExist(t *testing.T) {
	known := texts(t)
	for _, err := range []error{
		syscall.ECONNREFUSED, syscall.EADDRINUSE, os.ErrDeadlineExceeded, x509.UnknownAuthorityError{},
		x509.CertificateInvalidError{Reason: x509.Expired},
		tls.AlertError(42), tls.AlertError(120), // bad certificate, no application protocol
	} {
		known = append(known, err.Error())
	}

	// net/http has no error value for it; TestSecurePrograms checks it
	known = append(known, "Client sent an HTTP request to an HTTPS server")
	all := strings.Join(known, "\n")
	rows := 0
	_, waits, _ := strings.Cut(page(t, "doc/recover.md"), "\n## Nodes wait\n")
	waits, _, _ = strings.Cut(waits, "\n#")
	for line := range strings.Lines(page(t, "doc/troubleshooting.md") + waits) {
		message, _, found := strings.Cut(strings.TrimPrefix(line, "| "), " | ")
		if !strings.HasPrefix(line, "| ") || !found || message == "message" {
			continue
		}
		rows++
		for _, m := range regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(message, -1) {
			for part := range strings.SplitSeq(m[1], "…") {
				if !strings.Contains(all, part) {
					t.Errorf("no program prints %q of the message `%s`", part, m[1])
				}
			}
		}
	}
	assert.T(t, rows > 40, rows)
}
