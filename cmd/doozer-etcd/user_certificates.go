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
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto/secure"
)

// userCA is the CA of "doozerd -etcdca", whose client certificates identify users. The gateway verifies
// a certificate, and vouches to the node for its user. The node then applies that user's rules, as after
// a login.
type userCA struct {
	path    string
	secrets *access.Secrets
	roots   atomic.Pointer[x509.CertPool] // the CA certificates from the last successful read
	failing atomic.Bool                   // the last reload failed, and a warning was logged
}

// openUserCA loads the CA of the node's flag -etcdca. It returns nil if the flag is not set.
func openUserCA(s etcdchild.Settings) (*userCA, error) {
	if s.UserCA == "" {
		return nil, nil
	}
	// -etcdca is useless if clients need no login. A configuration check cannot tell, because it may lack
	// permission to read the secrets.
	if !s.Logins && !s.CheckOnly {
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

// certifiedUser is the identity that a client's TLS certificate proves. The zero value proves no
// identity.
type certifiedUser struct {
	isVerified bool   // the certificate is signed by the CA of -etcdca
	name       string // the certificate's common name, if verified and a valid user name
	voucher    string // the credential with which the gateway logs in as this user
	problem    error  // why the certificate identifies no user; for the audit log
}

// identify verifies a client's certificate chain, leaf first, and returns the user that it identifies. A
// nil *userCA identifies no user.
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
		return certifiedUser{problem: fmt.Errorf("-etcdca does not accept the client's certificate: %w", err)}
	}

	name := chain[0].Subject.CommonName
	if name == rootUser || rights.CheckName(name) != nil {
		return certifiedUser{isVerified: true, problem: fmt.Errorf(
			"a certificate for %.80q gives no permissions: its common name must be a valid user name other than root", name)}
	}
	return certifiedUser{isVerified: true, name: name, voucher: ca.secrets.Voucher(name)}
}

// explain appends to refusal, the error of a call without a token, why the client's certificate did not
// authorize the call.
func (u certifiedUser) explain(refusal error) error {
	switch {
	case u.problem != nil:
		return fmt.Errorf("%w: %v", refusal, u.problem)
	case u.isVerified && errors.Is(refusal, rpctypes.ErrGRPCPermissionDenied):
		return fmt.Errorf("%w: the client's certificate is for %s, but there is no such user, or a node is too old",
			refusal, u.name)
	}
	return refusal
}

// useCertificate returns the services of the user that a verified client certificate identifies. As with
// logins.use, the caller must pass the result of its gRPC call to the returned function.
func (l *logins) useCertificate(ctx context.Context, u certifiedUser) (*services, func(error) error, error) {
	if u.name == "" {
		return nil, nil, rpctypes.ErrGRPCPermissionDenied
	}
	return l.useCredential(ctx, u.voucher, rpctypes.ErrGRPCPermissionDenied)
}
