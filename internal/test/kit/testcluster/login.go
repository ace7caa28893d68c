package testcluster

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/rights"
)

// Login is all that a client needs to use a cluster.
type Login struct {
	File   string // the client file; "" in an open cluster
	Addr   string // of all nodes, as a client dials them
	Secret string // a user's is "name:secret"

	ca string
}

// Config returns the configuration that the client file gives, for Addr or for single nodes.
func (l Login) Config() client.Config {
	return client.Config{Secret: l.Secret, TLS: client.Files{CA: l.ca}}
}

// Dial returns a patient client of all nodes, which outlasts outages and stalls of the machine.
func (l Login) Dial(ctx context.Context) (*client.Client, error) {
	cfg := l.Config()
	cfg.Patient = true
	return cfg.Dial(ctx, l.Addr)
}

// Env returns the variables with which a program uses the login.
func (l Login) Env() []string {
	if l.File == "" {
		return []string{"DOOZER_URI=" + l.Addr}
	}
	return []string{"DOOZER_CLIENT_FILE=" + l.File}
}

// saveLogin writes the client file for a secret, unless that is empty.
func (c *Cluster) saveLogin(name, secret string) (Login, error) {
	f := clientfile.File{Nodes: c.Addrs(), URLs: c.URLs(), Secret: secret}
	l := Login{Addr: f.Addr(), Secret: secret}
	if secret == "" {
		return l, nil
	}
	l.File = filepath.Join(c.cfg.Dir, name+".client")
	if c.CA != "" {
		ca, err := os.ReadFile(c.CA)
		if err != nil {
			return Login{}, err
		}
		f.CAs, l.ca = []string{string(ca)}, l.File
	}
	return l, os.WriteFile(l.File, []byte(f.Text()), 0o600)
}

// AddUser adds a user with rules such as "read /app/**", as "doozer user add -save" does. It
// returns when all nodes know the user, so all have to run.
func (c *Cluster) AddUser(ctx context.Context, name string, rules ...string) (Login, error) {
	secret := rand.Text()
	hashed, err := rights.NewSecret("1", secret)
	if err != nil {
		return Login{}, err
	}
	cfg := c.Admin.Config()
	cfg.Patient, cfg.DialContext = true, c.cfg.DialContext
	admin, err := cfg.Dial(ctx, c.Admin.Addr)
	if err != nil {
		return Login{}, fmt.Errorf("adding the user %s: %w", name, err)
	}
	defer admin.Close()

	path := rights.FilePath(name)
	err = createFile(ctx, admin, path, fmt.Appendf(nil, "%v\n%s\n", hashed, strings.Join(rules, "\n")))
	if err == nil {
		err = c.awaitAnswers(ctx, nil, "it knows the user", "/v1/files"+path, func([]byte) bool { return true })
	}
	if err != nil {
		return Login{}, fmt.Errorf("adding the user %s: %w", name, err)
	}
	return c.saveLogin(name, name+":"+secret)
}

// createFile writes a new file, also if a stall of the machine costs the answer.
func createFile(ctx context.Context, c *client.Client, path string, value []byte) error {
	_, err := c.Set(ctx, path, client.Missing, value)
	for errors.Is(err, client.ErrOutcomeUnknown) && ctx.Err() == nil {
		_, err = c.Settle(ctx, path, client.Missing, value)
	}
	return err
}
