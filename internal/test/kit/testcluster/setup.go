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
	"github.com/ha/doozer/internal/text/secretenv"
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
	Hosts    []Host   // one for each machine; by default all share the loopback address

	// DialContext makes the cluster's own connections, for Hosts that this process cannot reach.
	DialContext func(ctx context.Context, network, addr string) (net.Conn, error)

	// Launch starts the process of a node. By default it is the function Start.
	Launch func(name string, cmd *exec.Cmd) (*Process, error)
}

// Host is a place with an address of its own, such as a network namespace.
type Host struct {
	IP    string
	Enter []string // a command that replaces itself with its further arguments, and runs them there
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
	c := &Cluster{cfg: cfg, http: &http.Client{Transport: &http.Transport{DialContext: cfg.DialContext}}}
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

// placeMachines chooses the addresses and directories. The ports for HTTP are those that join
// assigns: consecutive on one host, and equal on several. On one host, spares get the lowest
// addresses, with which a peer would bootstrap.
func (c *Cluster) placeMachines() error {
	n := c.cfg.Members + c.cfg.Spares
	if c.cfg.Hosts != nil && len(c.cfg.Hosts) != n {
		return fmt.Errorf("%d hosts for %d machines", len(c.cfg.Hosts), n)
	}
	addrs, err := freeaddr.ReserveRange("127.0.0.1", 2*n)
	if err != nil {
		return err
	}
	scheme := "http://"
	if c.cfg.Security == TLS {
		scheme = "https://"
	}
	onHost := make(map[string]int) // the number of machines placed so far, by address
	for i, web := range addrs[n:] {
		dir := filepath.Join(c.cfg.Dir, fmt.Sprint("n", i))
		host := Host{IP: "127.0.0.1"}
		if c.cfg.Hosts != nil {
			host = c.cfg.Hosts[i]
			web = host.withPortOf(addrs[n+onHost[host.IP]])
			onHost[host.IP]++
		}
		c.Machines = append(c.Machines, &Machine{
			Addr: host.withPortOf(addrs[(i+c.cfg.Spares)%n]), HTTP: web, URL: scheme + web,
			Dir: dir, DataDir: filepath.Join(dir, "data"),
			Flags: slices.Clone(c.cfg.Flags), Env: slices.Clone(c.cfg.Env), host: host,
		})
	}

	for _, m := range c.Machines {
		m.Ports = make(map[string]string)
		for _, flag := range c.cfg.Ports {
			if m.Ports[flag], err = m.FreeAddr(); err != nil {
				return err
			}
			m.Flags = append(m.Flags, flag, m.Ports[flag])
		}
	}
	return nil
}

// withPortOf returns the host's address with the port of another valid address.
func (h Host) withPortOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return net.JoinHostPort(h.IP, port)
}

// FreeAddr returns an address of the machine at which no program listens.
func (m *Machine) FreeAddr() (string, error) {
	addr, err := FreeAddr()
	if err != nil {
		return "", err
	}
	return m.host.withPortOf(addr), nil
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

// SettingsFile returns the path of the node's settings.
func (m *Machine) SettingsFile() string { return filepath.Join(m.Dir, "doozerd.conf") }

// initAndJoin installs all machines as the manual does, and returns the secret for writes.
func (c *Cluster) initAndJoin(ctx context.Context) (secret string, err error) {
	first := c.Machines[0]
	c.File = filepath.Join(c.cfg.Dir, c.cfg.Name+".cluster")
	c.CA, c.CAKey = filepath.Join(first.Dir, "ca.pem"), filepath.Join(first.Dir, "ca.key")
	_, port, _ := net.SplitHostPort(first.HTTP) // it is valid
	err = c.run(ctx, first, append([]string{"init", "-o", c.File, "-http-port", port, c.cfg.Name}, c.peers()...)...)
	if err == nil {
		err = allowEmptyDisks(c.File)
	}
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
	c.http.Transport = &http.Transport{DialContext: c.cfg.DialContext, TLSClientConfig: &tls.Config{RootCAs: cas}}
	f, err := clientfile.Read(filepath.Join(first.Dir, "client"))
	if err != nil {
		return "", err
	}
	return f.Secret, nil
}

// allowEmptyDisks removes bootstrap-once from a cluster file, because tests replace disks without an
// operator who confirms that. It edits the file, since init of an earlier release has no flag for this.
func allowEmptyDisks(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(strings.Replace(string(text), "bootstrap-once = true\n", "", 1)), 0o600)
}

// Join installs the cluster file on all machines. Call it again after a change of that file.
func (c *Cluster) Join(ctx context.Context) error {
	for i, m := range c.Machines {
		args := []string{"join", c.File, "-dir", m.Dir, "-advertise", m.Addr}
		if i >= c.cfg.Members {
			args = append(args, "-http", m.HTTP)
		}
		if err := c.run(ctx, m, args...); err != nil {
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
		secrets = []string{secretenv.RWVariable + "=" + secret, secretenv.ROVariable + "=" + rand.Text()}
	}
	for _, m := range c.Machines {
		m.Env = slices.Concat(secrets, m.Env)
		settings := fmt.Appendf(nil, "cluster-name = %s\npeers = %s\nmembers = %d\nlisten = %s\nhttp = %s\ndata-dir = %s\n",
			c.cfg.Name, strings.Join(c.peers(), ","), c.cfg.Members, m.Addr, m.HTTP, m.DataDir)
		err = errors.Join(err, os.MkdirAll(m.DataDir, 0o700), os.WriteFile(m.SettingsFile(), settings, 0o600),
			c.appendSettings(m.SettingsFile()))
	}
	return secret, err
}

// command returns a call of a program on the host. Variables of the caller would override the
// cluster's files.
func (h Host) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	line := slices.Concat(h.Enter, []string{program}, args)
	cmd := exec.CommandContext(ctx, line[0], line[1:]...)
	isDoozers := func(variable string) bool { return strings.HasPrefix(variable, "DOOZER") }
	cmd.Env = slices.DeleteFunc(os.Environ(), isDoozers)
	return cmd
}

// Command returns a call of a program on the machine, with the variables of its node.
func (m *Machine) Command(program string, args ...string) *exec.Cmd {
	cmd := m.host.command(context.Background(), program, args...)
	cmd.Env = append(cmd.Env, m.Env...)
	return cmd
}

// run runs a subcommand of doozerd on a machine.
func (c *Cluster) run(ctx context.Context, m *Machine, args ...string) error {
	cmd := m.host.command(ctx, c.cfg.Doozerd, args...)
	if i := slices.IndexFunc(m.Env, func(v string) bool { return strings.HasPrefix(v, "PATH=") }); i >= 0 {
		cmd.Env = append(cmd.Env, m.Env[i]) // join looks for the programs that the node will start
	}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%v: %w: %s", cmd, err, out)
	}
	return nil
}
