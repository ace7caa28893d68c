package secrets

import (
	"cmp"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto/secure"
)

// ClientFile is the client file of a tool. The zero value stands for none.
type ClientFile struct {
	File *clientfile.File // set by Choose; nil if no client file applies
	Path string           // the value of -client-file

	source    *clientfile.Source // provides File's latest content to all clients of the tool
	isUnasked bool               // the user has not named File: it is a default file that lists the address of -a
}

// AddFlag adds the flag that names the file.
func (c *ClientFile) AddFlag(fs *flag.FlagSet) {
	fs.StringVar(&c.Path, "client-file", "",
		"the `file` with the cluster's addresses, CA and a secret. The default is "+clientfile.Variable+
			", then ~/.doozer-client, then /etc/doozer/client. The last two are ignored if you set DOOZER_URI, "+
			"or give -a an address that is not in the file")
}

// Choose reads the client file that applies, sets its CA in tls, and returns the address to dial. addr
// is the value of -a, or "".
func (c *ClientFile) Choose(addr string, tls *client.Files) (_ string, err error) {
	own := cmp.Or(*tls, secure.FromEnv(os.Getenv))
	given := c.given()
	given.Addr, given.HasCA = addr, own.CA != ""
	addr, c.File, err = given.Choose()
	c.isUnasked = c.File != nil && given.Addr != "" && c.Path == "" && os.Getenv(clientfile.Variable) == ""
	if c.isUnasked && len(c.File.CAs) > 0 && isPlainOnLoopback(addr, c.File.TLS(own)) {
		c.File = nil // the client file is left over from an earlier cluster at that address
	}
	if c.File != nil {
		*tls, c.source = c.File.TLS(own), clientfile.NewSource(c.File)
	}
	return addr, err
}

func (c *ClientFile) given() clientfile.Given {
	return clientfile.Given{Path: c.Path, HasSecret: access.Presented(os.Getenv) != "", Getenv: os.Getenv}
}

func (c *ClientFile) hasSecret() bool { return c.File != nil && c.File.Secret != "" }

// Apply returns a configuration with the file's secret and CA.
func (c *ClientFile) Apply(cfg client.Config) client.Config {
	if c.File != nil {
		cfg.TLS, cfg.ClientFile = c.File.TLS(cfg.TLS), c.source
	}
	if c.hasSecret() {
		cfg.Secret, cfg.OldSecret = c.File.Secret, c.File.OldSecret
	}
	return cfg
}

// LatestAddr returns the address to dial according to the client file's current content. chosen is the
// earlier result of Choose.
func (c *ClientFile) LatestAddr(chosen string) string { return c.source.LatestAddr(chosen) }

// Environ returns the variables with which a child process presents the same secret as this one.
func (c *ClientFile) Environ() []string { return c.given().Environ(c.File) }

// Explain adds a hint to an error about permissions or certificates. Unlike the function Explain, it
// names the client file if the secret or the CA came from there.
func (c *ClientFile) Explain(err error, addr string) error {
	switch {
	case c.File != nil && len(c.File.CAs) > 0 && errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w (the client file %s is for another cluster, or has missed a new CA: "+
			"doozer help doc/security.md#refresh-a-client-file)", err, c.File.Path)
	case !c.hasSecret() || !errors.Is(err, client.ErrPermission):
		return Explain(err, addr)
	case errors.Is(err, client.ErrWrongSecret):
		return fmt.Errorf("%w (the cluster does not know the secret in %s)", err, c.File.Path)
	}
	return fmt.Errorf(`%w (the rules of the user in %s decide; "doozer user list" shows them to administrators)`,
		err, c.File.Path)
}
