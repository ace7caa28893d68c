package main

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha/doozer/cmd/internal/etcdchild"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/proto/secure"
)

// userCA is the CA of "doozerd -etcdca", whose certificates name users. This program verifies a
// certificate, and vouches for its user. The node applies the rules, as after a login.
type userCA struct {
	path    string
	secrets *access.Secrets
	roots   atomic.Pointer[x509.CertPool] // as of the last time when the file was valid
	failing atomic.Bool                   // the log has said that it is invalid
}

// openUserCA returns nil if the node has no such CA.
func openUserCA(s etcdchild.Settings) (*userCA, error) {
	if s.UserCA == "" {
		return nil, nil
	}
	if !s.Logins && !s.CheckOnly { // a check may be unable to read the secrets
		return nil, etcdchild.ErrOpenUserCA
	}
	roots, err := secure.ReadAuthorities(s.UserCA)
	if err != nil {
		return nil, fmt.Errorf("-etcdca: %w", err)
	}
	ca := &userCA{path: s.UserCA}
	ca.roots.Store(roots)
	ca.secrets, err = access.Config{RW: s.Secret, OldRW: s.OldSecret}.New()
	return ca, err
}

// reload reads the file again, so that a new CA needs no restart.
func (ca *userCA) reload(log *slog.Logger) {
	roots, err := secure.ReadAuthorities(ca.path)
	if err == nil {
		ca.roots.Store(roots)
	}
	if known := ca.failing.Swap(err != nil); err != nil && !known {
		log.Warn("cannot reload -etcdca; keeping the previous CAs", "err", err)
	}
}

// certifiedUser is what the certificate of a connection proves. The zero value is nothing.
type certifiedUser struct {
	isVerified bool   // the certificate is from the userCA
	name       string // "" unless it is verified, and a user can have its common name
	voucher    string // for name
	problem    error  // for the audit log: why a certificate gives no name
}

// identify verifies the certificates that a client has presented, its own one first. A nil userCA
// accepts none.
func (ca *userCA) identify(chain []*x509.Certificate, log *slog.Logger) certifiedUser {
	if ca == nil || len(chain) == 0 {
		return certifiedUser{}
	}
	ca.reload(log)
	rules := x509.VerifyOptions{
		Roots: ca.roots.Load(), Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	for _, cert := range chain[1:] {
		rules.Intermediates.AddCert(cert)
	}
	if _, err := chain[0].Verify(rules); err != nil {
		return certifiedUser{problem: fmt.Errorf("-etcdca does not accept its certificate: %w", err)}
	}

	name := chain[0].Subject.CommonName
	if name == rootUser || rights.CheckName(name) != nil {
		return certifiedUser{isVerified: true, problem: fmt.Errorf("a certificate for %.80q gives no rights", name)}
	}
	return certifiedUser{isVerified: true, name: name, voucher: ca.secrets.Voucher(name)}
}

// explain adds to the refusal of a call without a token why the certificate was not enough.
func (u certifiedUser) explain(refusal error) error {
	switch {
	case u.problem != nil:
		return fmt.Errorf("%w: %v", refusal, u.problem)
	case u.isVerified && errors.Is(refusal, rpctypes.ErrGRPCPermissionDenied):
		return fmt.Errorf("%w: its certificate is for %s, and there is no such user, or a node is too old", refusal, u.name)
	}
	return refusal
}

// useCertificate is use for a client with a verified certificate.
func (l *logins) useCertificate(ctx context.Context, u certifiedUser) (*services, func(error) error, error) {
	if u.name == "" {
		return nil, nil, rpctypes.ErrGRPCPermissionDenied
	}
	return l.useCredential(ctx, u.voucher, rpctypes.ErrGRPCPermissionDenied)
}
