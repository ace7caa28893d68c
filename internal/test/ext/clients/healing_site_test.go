package clients

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/proto/secure"
)

// nodeKind says which node a rotation needs.
type nodeKind int

const (
	sharedNode             nodeKind = iota // with TLS; the services log in as a user
	nodeWithoutTLS                         // the services have the secret of the cluster
	nodeWithIntermediateCA                 // neither the node nor its clients have the root
)

// A site has the user, the deployed files and the services of one rotation.
type site struct {
	*trial   // only for its node, its administrator and its methods that wait
	rotation rotation
	name     string // of the user and of the service
	rules    string // of the user
	folder   string // has the deployed files
	services []service

	secrets                []string                 // those that the node accepts, newest last; a user's are without its name
	hashed                 map[string]rights.Secret // the user's secrets as they are stored
	ca                     string                   // the node's CA, as PEM; "" without TLS
	hasNewSecret, hasNewCA bool

	value   string // of the latest change
	changes int
}

type healingStep func(*site) error

// newSite starts the node of a rotation, unless that uses the shared one.
func newSite(t *testing.T, name string, r rotation, shared *testcluster.Cluster) *site {
	s := &site{rotation: r, name: name, folder: t.TempDir(), secrets: []string{rand.Text()}}
	s.trial = &trial{faultCluster: &faultCluster{Cluster: shared}, t: t, ctx: t.Context(), dir: "/trials/" + name + "/"}
	s.rules = "read " + s.dir + "**\nwrite /services/**"
	switch r.node {
	case sharedNode:
		s.ca = webtest.ReadFile(t, shared.CA)
	case nodeWithoutTLS:
		s.Cluster = testcluster.ForTest(t, testcluster.Config{Members: 1, Security: testcluster.NoTLS})
		s.secrets = []string{s.Admin.Secret}
	case nodeWithIntermediateCA:
		s.Cluster = require.Value(testcluster.NewCluster(t.Context(), testcluster.Config{Members: 1, Dir: t.TempDir()}))(t)
		t.Cleanup(s.Close)
		assert.Equal(t, nil, errors.Join(s.installIntermediateCA(), s.Start()))
	}
	cfg := client.Config{Secret: s.Admin.Secret, TLS: client.Files{CA: s.CA}, Log: slog.New(slog.DiscardHandler)}
	s.admin = require.Value(cfg.Open(s.Admin.Addr))(t)
	t.Cleanup(func() { s.admin.Close() })
	return s
}

// run starts the services, and does the rotation's steps until one fails.
func (s *site) run(drivers map[string]string) error {
	var cancel context.CancelFunc
	s.ctx, cancel = context.WithTimeout(s.ctx, trialLimit)
	defer cancel()
	err := errors.Join(s.set(ctl.Lease, "1h"), deploy(s), s.publish())
	if s.rotation.node != nodeWithoutTLS {
		err = errors.Join(err, createUser(s))
	}
	if err != nil {
		return err
	}
	for _, source := range secretSources() {
		for language, driver := range drivers {
			v, err := s.openService(language, driver, source)
			if err != nil {
				return fmt.Errorf("%s: %w", v.id(), err)
			}
			s.services = append(s.services, v)
		}
	}
	if err := s.forAll(s.awaitWorking); err != nil {
		return fmt.Errorf("at the start: %w", err)
	}
	for i, step := range s.rotation.steps {
		if err := step(s); err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	return nil
}

// secret returns the newest secret, as a client presents it.
func (s *site) secret() string {
	newest := s.secrets[len(s.secrets)-1]
	if s.rotation.node == nodeWithoutTLS {
		return newest
	}
	return s.name + ":" + newest
}

// createUser writes the user with a new salt for each secret, as "doozer user add" does.
func createUser(s *site) error {
	s.hashed = make(map[string]rights.Secret)
	return s.writeUser()
}

// writeUser stores the user. Secrets that are stored already keep their salts, and so their logins.
func (s *site) writeUser() error {
	var text strings.Builder
	for _, secret := range s.secrets {
		if _, isKnown := s.hashed[secret]; !isKnown {
			hashed, err := rights.NewSecret(fmt.Sprint(len(s.hashed)+1), secret)
			if err != nil {
				return err
			}
			s.hashed[secret] = hashed
		}
		fmt.Fprintln(&text, s.hashed[secret])
	}
	return s.set(rights.FilePath(s.name), text.String()+s.rules+"\n")
}

func removeUser(s *site) error {
	return s.await(func() error { return s.admin.Del(s.ctx, rights.FilePath(s.name), client.Clobber) })
}

func addSecret(s *site) error {
	s.secrets = append(s.secrets, rand.Text())
	return s.writeUser()
}

func removeOldSecret(s *site) error {
	s.secrets, s.hasNewSecret = s.secrets[1:], true
	return s.writeUser()
}

// replaceUser creates the removed user with only a new secret.
func replaceUser(s *site) error {
	s.secrets, s.hasNewSecret = []string{rand.Text()}, true
	return createUser(s)
}

func replaceClusterSecret(s *site) error {
	s.secrets, s.hasNewSecret = []string{rand.Text()}, true
	m := s.Machines[0]
	m.Env = append(slices.Clip(m.Env), "DOOZER_RWSECRET="+s.secret())
	if err := errors.Join(s.Stop(s.ctx), s.Start()); err != nil {
		return err
	}
	return s.await(func() error { return s.admin.Access(s.ctx, s.secret()) })
}

// replaceCA restarts the node, because open connections would outlast its CA.
func replaceCA(s *site) error {
	s.hasNewCA = true
	return errors.Join(s.Stop(s.ctx), s.installIntermediateCA(), s.Start())
}

// installIntermediateCA gives the node a new CA, which a root has signed.
func (s *site) installIntermediateCA() error {
	var key string
	var pairs [2]tls.Certificate
	for i := range pairs {
		cert, private, err := secure.NewAuthority(s.name)
		if err == nil {
			pairs[i], err = tls.X509KeyPair([]byte(cert), []byte(private))
		}
		if err != nil {
			return err
		}
		key = private
	}
	root, own := pairs[0], pairs[1].Leaf
	signed, err := x509.CreateCertificate(rand.Reader, own, root.Leaf, own.PublicKey, root.PrivateKey)
	s.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed}))
	return errors.Join(err, replaceByRename(s.CA, s.ca), replaceByRename(s.CAKey, key))
}

// forFiles calls do for each deployed file, with the text that it should have now.
func (s *site) forFiles(do func(path, text string) error) (err error) {
	f := clientfile.File{Nodes: s.Addrs(), URLs: s.URLs(), Secret: s.secret()}
	if s.ca != "" {
		f.CAs = []string{s.ca}
	}
	for name, text := range map[string]string{
		"secret": s.secret() + "\n", "ca.pem": s.ca, "app.client": f.Text(), ".doozer-client": f.Text(),
	} {
		err = errors.Join(err, do(filepath.Join(s.folder, name), text))
	}
	return err
}

// deploy gives the files the newest secret and CA. Kubernetes writes a new directory, and then replaces the
// link "..data", through which the links of all files lead.
func deploy(s *site) error {
	if !s.rotation.links {
		return s.forFiles(replaceByRename)
	}
	version, err := os.MkdirTemp(s.folder, "..")
	err = errors.Join(err, s.forFiles(func(path, text string) error {
		name := filepath.Base(path)
		if err := os.Symlink("..data/"+name, path); err != nil && !os.IsExist(err) {
			return err
		}
		return writePrivate(filepath.Join(version, name), text)
	}))
	return errors.Join(err, os.Symlink(version, s.folder+"/..next"), os.Rename(s.folder+"/..next", s.folder+"/..data"))
}

func rewriteFiles(s *site) error { return s.forFiles(writePrivate) }

func emptyFiles(s *site) error {
	return s.forFiles(func(path, _ string) error { return writePrivate(path, "") })
}

func deleteFiles(s *site) error {
	return s.forFiles(func(path, _ string) error { return os.Remove(path) })
}

func writePrivate(path, text string) error { return os.WriteFile(path, []byte(text), 0o600) }

func replaceByRename(path, text string) error {
	return errors.Join(writePrivate(path+".new", text), os.Rename(path+".new", path))
}
