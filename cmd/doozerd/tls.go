package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/proto/secure"
)

// minCertLifetime is the lowest value of -tlslifetime. It leaves time for a handshake, although a
// certificate's validity is rounded to whole seconds.
const minCertLifetime = 5 * time.Second

// validateTLS checks the combinations of the flags for TLS.
func (opt *options) validateTLS() error {
	issues := opt.caKey != ""
	switch {
	case issues && (opt.tls.CA == "" || opt.tls.Cert != "" || opt.tls.Key != ""):
		return errors.New("-tlscakey needs -tlsca, and replaces -tlscert and -tlskey")
	case issues && opt.peer.ClientKeys:
		return errors.New("-tlsclients needs -tlscert and -tlskey: -tlscakey issues no certificates for clients")
	case issues && opt.certLifetime < minCertLifetime:
		return fmt.Errorf("-tlslifetime: must be at least %v", minCertLifetime)
	case issues:
	case opt.given["tlslifetime"]:
		return errors.New("-tlslifetime needs -tlscakey")
	case opt.tls == secure.Files{} && opt.peer.ClientKeys:
		return errors.New("-tlsclients needs -tlscert, -tlskey and -tlsca")
	case opt.tls != secure.Files{} && (opt.tls.Cert == "" || opt.tls.Key == "" || opt.tls.CA == ""):
		return errors.New("-tlscert, -tlskey and -tlsca go together: give all three")
	}
	return nil
}

// issuer returns how the node issues its own certificate, or nil if it does not.
func (opt *options) issuer() *secure.Issuer {
	if opt.caKey == "" {
		return nil
	}
	hosts := slices.Clone(opt.hosts)
	for _, addr := range []string{opt.peer.Advertise, opt.peer.Addr, opt.web, opt.etcd.addr} {
		host, _, err := net.SplitHostPort(addr)
		if err == nil && !hostport.IsWildcard(host) {
			hosts = append(hosts, host)
		}
	}
	return &secure.Issuer{CA: opt.tls.CA, Key: opt.caKey, Lifetime: opt.certLifetime, Hosts: hosts}
}

// openKeys reads the files of the TLS flags. It returns nil if there are none.
func (opt *options) openKeys() (keys *secure.Keys, err error) {
	switch {
	case opt.caKey != "":
		keys, err = opt.issuer().Open()
	case opt.tls != secure.Files{}:
		keys, err = secure.Open(opt.tls)
	}
	if err != nil {
		return nil, fmt.Errorf("TLS: %w", err)
	}
	return keys, nil
}
