// Package tlsversion refuses clients whose TLS is too old, with an error that an operator can act on.
// The error of crypto/tls has only numbers, as in "[303 302 301]".
package tlsversion

import (
	"crypto/tls"
	"fmt"
)

// versionAlert is the record with the fatal alert protocol_version.
const versionAlert = "\x15\x03\x03\x00\x02\x02\x46"

// Check returns the results for a server's GetConfigForClient: cfg, or an error if the client offers
// only versions below cfg.MinVersion.
func Check(hello *tls.ClientHelloInfo, cfg *tls.Config) (*tls.Config, error) {
	newest := uint16(0)
	for _, version := range hello.SupportedVersions {
		newest = max(newest, version)
	}
	if newest == 0 || newest >= cfg.MinVersion {
		return cfg, nil // leave the choice of the version to crypto/tls
	}

	// For an error of GetConfigForClient, crypto/tls would send the client only "internal error".
	_, _ = hello.Conn.Write([]byte(versionAlert)) // the handshake fails anyway

	// The message begins like the error of crypto/tls, because log filters match that text.
	return nil, fmt.Errorf("tls: client offered only unsupported versions: %x: it offers at most %s, "+
		"and this port needs %s (in nginx, set proxy_ssl_protocols)",
		hello.SupportedVersions, tls.VersionName(newest), tls.VersionName(cfg.MinVersion))
}
