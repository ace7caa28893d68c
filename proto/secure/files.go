package secure

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
)

// Files are the PEM files that a program needs for TLS. The zero value means no TLS.
type Files struct {
	CA   string // certificates of the trusted authorities
	Cert string // the program's own certificate and the intermediate ones; may be ""
	Key  string // the key of the program's certificate
}

// Check returns an error if a file is named without another one that it needs. It reads no file.
func (f Files) Check() error {
	switch {
	case f.CA == "" && (f.Cert != "" || f.Key != ""):
		return errors.New("tlsca: a certificate needs the CA certificate too: set tlsca")
	case f.Cert == "" && f.Key != "":
		return errors.New("tlscert: the key needs its certificate")
	case f.Cert != "" && f.Key == "":
		return errors.New("tlskey: the certificate needs its key")
	}
	return nil
}

// Usable returns an error if a client cannot use the files now.
func (f Files) Usable() error { return NewCaller(f).Usable() }

// contents is the text of the files, or the error from reading them. It is compared to detect
// changes.
type contents struct{ ca, cert, key, failure string }

// keyCheck is the function that vets the path of a key before each read, or nil: see CheckKeyFiles.
var keyCheck atomic.Pointer[func(path string) error]

// CheckKeyFiles makes this process call check with the path of a key before each read of it. If
// check returns an error, the key is not read. Programs use this to reject keys that other users
// can read. A program that uses this package as a library decides for itself.
func CheckKeyFiles(check func(path string) error) { keyCheck.Store(&check) }

func (f Files) readFiles() (c contents, err error) {
	if check := keyCheck.Load(); check != nil && f.Key != "" {
		if err := (*check)(f.Key); err != nil {
			return c, fmt.Errorf("tlskey: %w", err)
		}
	}

	for _, file := range []struct {
		path string
		to   *string
	}{{f.CA, &c.ca}, {f.Cert, &c.cert}, {f.Key, &c.key}} {
		if file.path == "" {
			continue
		}
		if *file.to, err = textfile.Read(file.path); err != nil {
			return c, err
		}
	}
	return c, nil
}

// keys is the parsed content of the files.
type keys struct {
	chain   []proto.CertificateStatus // describes a node's certificate and its CAs
	trusted []string                  // the CAs that a node trusts, as PEM

	authority *x509.CertPool
	own       []tls.Certificate // the program's own certificate, if it has one
	expires   time.Time         // for nodes: when the first certificate of the chain expires

	signer *signer   // the CA with which the node issues its own certificate; nil if that is in a file
	issued time.Time // when the node issued its own certificate

	rotation proto.Rotation // the node's progress in a rotation of the CA
}

// parseKeys parses the contents.
func (f Files) parseKeys(c contents) (*keys, error) {
	authority, err := parseAuthorities(f.CA, c.ca)
	if err != nil {
		return nil, err
	}

	k := &keys{authority: authority}
	if f.Cert == "" {
		return k, nil
	}

	own, err := f.parsePair(c)
	if err != nil {
		return nil, err
	}
	k.own = []tls.Certificate{own}
	return k, nil
}

// parsePair parses the program's own certificate.
func (f Files) parsePair(c contents) (pair tls.Certificate, err error) {
	cert, err := tidyPEM(f.Cert, c.cert)
	if err != nil {
		return pair, err
	}
	key, err := tidyPEM(f.Key, c.key)
	if err != nil {
		return pair, err
	}
	if pair, err = tls.X509KeyPair([]byte(cert), []byte(key)); err != nil {
		err = fmt.Errorf("%s and %s: %w", f.Cert, f.Key, explainPair(cert, key, err))
	}
	return pair, err
}

// ReadPair reads a certificate and its key, for servers that need no authority.
func ReadPair(cert, key string) (pair tls.Certificate, err error) {
	f := Files{Cert: cert, Key: key}
	c, err := f.readFiles()
	if err != nil {
		return pair, err
	}
	return f.parsePair(c)
}

// ReadAuthorities reads the certificates of authorities.
func ReadAuthorities(path string) (*x509.CertPool, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	return parseAuthorities(path, text)
}

// proveNode checks that other nodes will accept this certificate, for host if that is not "". It returns
// the time at which they will stop accepting it.
func (k *keys) proveNode(host string) (expires time.Time, err error) {
	chain, err := x509.ParseCertificates(slices.Concat(k.own[0].Certificate...))
	if err != nil {
		return expires, err
	}

	ways, err := k.verifyChain(chain, x509.ExtKeyUsageServerAuth)
	if err != nil {
		return expires, err
	}
	if host != "" {
		if err := chain[0].VerifyHostname(host); err != nil {
			return expires, fmt.Errorf("%w: the certificate has to name the host at which others dial this node", err)
		}
	}

	for _, way := range ways {
		if k.signer != nil {
			way = way[1:] // the node renews its own certificate
		}
		first := slices.MinFunc(way, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(expires) {
			expires = first.NotAfter
		}
	}
	return expires, nil
}

// verifyChain verifies a certificate, which is followed by the intermediate ones, for any of the
// uses.
func (k *keys) verifyChain(chain []*x509.Certificate, uses ...x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	return chain[0].Verify(x509.VerifyOptions{Roots: k.authority, Intermediates: between, KeyUsages: uses})
}

// FromEnv returns the files that the environment names for a client.
func FromEnv(getenv func(key string) string) Files {
	return Files{CA: getenv("DOOZER_TLSCA"), Cert: getenv("DOOZER_TLSCERT"), Key: getenv("DOOZER_TLSKEY")}
}

// Flags adds the client's flags for its files to a flag set.
func (f *Files) Flags(fs interface {
	StringVar(p *string, name, value, usage string)
}) {
	fs.StringVar(&f.CA, "tlsca", "", "use TLS with this CA certificate `file` (default: DOOZER_TLSCA)")
	fs.StringVar(&f.Cert, "tlscert", "", "the client certificate `file`, for mTLS (default: DOOZER_TLSCERT)")
	fs.StringVar(&f.Key, "tlskey", "", "the key `file` of -tlscert (default: DOOZER_TLSKEY)")
}

// Environ returns the variables from which FromEnv gets these files, for a child process. The caller has to
// unset those without a value.
func (f Files) Environ() []string {
	return []string{"DOOZER_TLSCA=" + f.CA, "DOOZER_TLSCERT=" + f.Cert, "DOOZER_TLSKEY=" + f.Key}
}
