package testcluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/proto/secure"
)

// Security says how a cluster protects itself.
type Security int

// The levels of security.
const (
	TLS   Security = iota // TLS, secrets and users, from "doozerd init" and "doozerd join"
	NoTLS                 // secrets and users
	Open                  // neither: every client may do everything, and there are no client files
)

// Config describes a cluster. With only Dir, it is that of doc/production.md on one machine.
type Config struct {
	Dir      string // an existing directory for all files; absolute
	Name     string // by default "test"
	Members  int    // by default 3
	Spares   int    // further machines, which the cluster file does not list
	Security Security
	Rights   []string // the rules of Cluster.User, as in "write /app/**"
	Doozerd  string   // by default that in PATH. It finds doozer-backup next to itself, or in PATH
	Settings []string // further lines of the cluster file, as in "fill = 0.5"
	Flags    []string // for all nodes
	Ports    []string // flags such as "-dns", for which each machine gets an address of its own
	Env      []string // further variables for all nodes, which inherit none of Doozer's

	// Launch starts the process of a node. By default it is the function Start.
	Launch func(name string, cmd *exec.Cmd) (*Process, error)
}

// NewCluster writes the files of a cluster, and starts no node. The caller must close the cluster.
func NewCluster(ctx context.Context, cfg Config) (*Cluster, error) {
	if !filepath.IsAbs(cfg.Dir) {
		return nil, fmt.Errorf("the cluster's directory %q is not absolute", cfg.Dir)
	}
	cfg.Name, cfg.Members, cfg.Doozerd = cmp.Or(cfg.Name, "test"), cmp.Or(cfg.Members, 3), cmp.Or(cfg.Doozerd, "doozerd")
	if cfg.Launch == nil {
		cfg.Launch = Start
	}
	c := &Cluster{cfg: cfg, http: &http.Client{Transport: new(http.Transport)}}
	if err := c.placeMachines(); err != nil {
		return nil, err
	}

	install := c.installWithoutTLS
	if cfg.Security == TLS {
		install = func() (string, error) { return c.initAndJoin(ctx) }
	}
	secret, err := install()
	if err == nil {
		c.Admin, err = c.saveLogin("admin", secret)
	}
	if err != nil {
		return nil, fmt.Errorf("setting up a cluster: %w", err)
	}
	return c, nil
}

// placeMachines chooses the addresses and directories. The ports for HTTP are consecutive, as join
// assigns them on one host. Spares get the lowest addresses, with which a peer would bootstrap.
func (c *Cluster) placeMachines() error {
	n := c.cfg.Members + c.cfg.Spares
	addrs, err := freeaddr.ReserveRange("127.0.0.1", 2*n)
	if err != nil {
		return err
	}
	scheme := "http://"
	if c.cfg.Security == TLS {
		scheme = "https://"
	}
	for i, web := range addrs[n:] {
		dir := filepath.Join(c.cfg.Dir, fmt.Sprint("n", i))
		c.Machines = append(c.Machines, &Machine{
			Addr: addrs[(i+c.cfg.Spares)%n], HTTP: web, URL: scheme + web, Dir: dir, DataDir: filepath.Join(dir, "data"),
			Flags: slices.Clone(c.cfg.Flags), Env: slices.Clone(c.cfg.Env),
		})
	}

	for _, m := range c.Machines {
		m.Ports = make(map[string]string)
		for _, flag := range c.cfg.Ports {
			if m.Ports[flag], err = FreeAddr(); err != nil {
				return err
			}
			m.Flags = append(m.Flags, flag, m.Ports[flag])
		}
	}
	return nil
}

// peers returns the addresses of the members.
func (c *Cluster) peers() []string { return c.Addrs()[:c.cfg.Members] }

// appendSettings adds Config.Settings to a file.
func (c *Cluster) appendSettings(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, fmt.Appendln(text, strings.Join(c.cfg.Settings, "\n")), 0o600)
}

func (m *Machine) settingsFile() string { return filepath.Join(m.Dir, "doozerd.conf") }

// initAndJoin installs all machines as the manual does, and returns the secret for writes.
func (c *Cluster) initAndJoin(ctx context.Context) (secret string, err error) {
	first := c.Machines[0]
	c.File = filepath.Join(c.cfg.Dir, c.cfg.Name+".cluster")
	c.CA, c.CAKey = filepath.Join(first.Dir, "ca.pem"), filepath.Join(first.Dir, "ca.key")
	_, port, _ := net.SplitHostPort(first.HTTP) // it is valid
	err = c.run(ctx, append([]string{"init", "-o", c.File, "-http-port", port, c.cfg.Name}, c.peers()...)...)
	if err == nil {
		err = c.appendSettings(c.File)
	}
	if err != nil {
		return "", err
	}
	if err = c.Join(ctx); err != nil {
		return "", err
	}

	cas, err := secure.ReadAuthorities(c.CA)
	if err != nil {
		return "", err
	}
	c.http.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: cas}}
	f, err := clientfile.Read(filepath.Join(first.Dir, "client"))
	if err != nil {
		return "", err
	}
	return f.Secret, nil
}

// Join installs the cluster file on all machines. Call it again after a change of that file.
func (c *Cluster) Join(ctx context.Context) error {
	for i, m := range c.Machines {
		args := []string{"join", c.File, "-dir", m.Dir, "-advertise", m.Addr}
		if i >= c.cfg.Members {
			args = append(args, "-http", m.HTTP)
		}
		if err := c.run(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// installWithoutTLS writes the settings itself, because init always sets up TLS. It returns the
// secret for writes, if there is one.
func (c *Cluster) installWithoutTLS() (secret string, err error) {
	var secrets []string
	if c.cfg.Security != Open {
		secret = rand.Text()
		secrets = []string{access.RWVariable + "=" + secret, access.ROVariable + "=" + rand.Text()}
	}
	for _, m := range c.Machines {
		m.Env = slices.Concat(secrets, m.Env)
		settings := fmt.Appendf(nil, "cluster-name = %s\npeers = %s\nmembers = %d\nlisten = %s\nhttp = %s\ndata-dir = %s\n",
			c.cfg.Name, strings.Join(c.peers(), ","), c.cfg.Members, m.Addr, m.HTTP, m.DataDir)
		err = errors.Join(err, os.MkdirAll(m.DataDir, 0o700), os.WriteFile(m.settingsFile(), settings, 0o600),
			c.appendSettings(m.settingsFile()))
	}
	return secret, err
}

// command returns a call of doozerd. Variables of the caller would override the cluster's files.
func (c *Cluster) command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, c.cfg.Doozerd, args...)
	isDoozers := func(variable string) bool { return strings.HasPrefix(variable, "DOOZER") }
	cmd.Env = slices.DeleteFunc(os.Environ(), isDoozers)
	return cmd
}

// run runs a subcommand of doozerd.
func (c *Cluster) run(ctx context.Context, args ...string) error {
	cmd := c.command(ctx, args...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return nil
}
