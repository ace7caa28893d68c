package secrets

import (
	"cmp"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/variables"
	"github.com/ha/doozer/proto/secure"
)

// ClientFile is the client file of a tool. The zero value stands for none.
type ClientFile struct {
	File *clientfile.File // set by Choose; nil if no client file applies
	Path string           // the value of -client-file

	given     clientfile.Given   // what Choose has chosen from
	flagTLS   client.Files       // the TLS files of the command line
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
// is the value of -a, or "". A clientfile.EnvironmentError becomes a usage error.
func (c *ClientFile) Choose(addr string, tls *client.Files) (_ string, err error) {
	own := cmp.Or(*tls, secure.FromEnv(os.Getenv))
	c.flagTLS, c.given = *tls, clientfile.Given{
		Addr: addr, Path: c.Path, HasSecret: access.Presented(os.Getenv) != "", HasCA: own.CA != "",
		Getenv: os.Getenv, Variables: os.Environ(),
	}
	addr, c.File, err = c.given.Choose()
	isNamed := c.Path != "" || os.Getenv(clientfile.Variable) != ""
	if errors.As(err, new(clientfile.EnvironmentError)) {
		return "", cli.UsageError(err.Error())
	}

	c.isUnasked = c.File != nil && c.given.Addr != "" && !isNamed
	if c.isUnasked && len(c.File.CAs) > 0 && isPlainOnLoopback(addr, c.File.TLS(own)) {
		c.File = nil // the client file is left over from an earlier cluster at that address
	}
	if c.File != nil {
		*tls, c.source = c.File.TLS(own), clientfile.NewSource(c.File)
	}
	return addr, err
}

func (c *ClientFile) hasSecret() bool { return c.File != nil && c.File.Secret != "" }

// Apply returns a configuration with the file's secret and CA. Its clients follow the file that their
// secret came from.
func (c *ClientFile) Apply(cfg client.Config) client.Config {
	cfg.SecretFile = secretFile
	if c.File != nil {
		cfg.TLS, cfg.ClientFile = c.File.TLS(cfg.TLS), c.source
	}
	if c.hasSecret() {
		cfg.Secret, cfg.OldSecret = c.File.Secret, c.File.OldSecret
	}
	return cfg
}

// Environ returns the environment with which a child process reaches the cluster that
// Choose has chosen, with the same secret and TLS files.
func (c *ClientFile) Environ() []string {
	environ := variables.Environ(os.Environ())
	var changes []string
	for _, name := range variables.Settings() {
		if environ.IsEmpty(name) { // a flag may have overridden it here, and the child has no such flag
			changes = append(changes, name+"=")
		}
	}
	changes = slices.Concat(changes, c.given.Environ(c.File), secretFile.Environ())
	if c.flagTLS != (client.Files{}) {
		changes = append(changes, c.flagTLS.Environ()...)
	}
	return environ.With(changes...)
}

// Explain adds a hint to an error about permissions or certificates. Unlike the function Explain, it
// names the client file if the secret or the CA came from there.
func (c *ClientFile) Explain(err error, addr string) error {
	switch {
	case c.File != nil && len(c.File.CAs) > 0 && errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w (the client file %s is for another cluster, or has missed a new CA: "+
			"doozer help doc/maintenance.md#refresh-a-client-file)", err, c.File.Path)
	case !c.hasSecret() || !errors.Is(err, client.ErrPermission):
		return Explain(err, addr)
	case errors.Is(err, client.ErrWrongSecret):
		return fmt.Errorf("%w (the cluster does not know the secret in %s)", err, c.File.Path)
	}
	return fmt.Errorf(`%w (the rules of the user in %s decide; "doozer user list" shows them to administrators)`,
		err, c.File.Path)
}
