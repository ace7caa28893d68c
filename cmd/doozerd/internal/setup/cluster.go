// Package setup has the files behind "doozerd init" and "doozerd join". A Cluster is the content of
// a cluster file. A Machine plans which files a node or a backup needs from it, and writes them.
package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/proto/secure"
)

// Cluster is the content of a cluster file.
type Cluster struct {
	Name  string
	Peers []string // host:port

	settings values // of doozerd, for all nodes
	secrets  values
	httpPort int
	cas      []string // PEM
	key      string   // PEM, of one of the CAs
}

const clusterText = `# A Doozer cluster. "doozerd join" installs it on a machine: see doozer help doc/production.md.
# This file gives full control of the cluster. Keep it private, and keep a copy for later machines.

# Further settings of doozerd can follow these.
cluster-name = %s
peers = %s
members = %d
http-port = %d

DOOZER_RWSECRET=%s
DOOZER_ROSECRET=%s
DOOZER_METRICS_SECRET=%s

%s%s`

// NewText returns the text of a cluster file with fresh secrets and a new CA. Parse checks it.
func NewText(name string, addrs []string, httpPort int) (string, error) {
	if !clusterName.MatchString(name) || net.ParseIP(name) != nil {
		return "", fmt.Errorf("%.40q is no name for a cluster: it comes before the addresses, and has only A-Z a-z 0-9 . - _",
			name)
	}
	peers, err := parsePeers(strings.Join(addrs, ","))
	if err != nil {
		return "", err
	}
	cert, key, err := secure.NewAuthority(name)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf(clusterText, name, strings.Join(peers, ", "), len(peers), httpPort,
		rand.Text(), rand.Text(), rand.Text(), cert, key), nil
}

var (
	clusterName = regexp.MustCompile(`^[\w.-]+$`)
	hostName    = regexp.MustCompile(`^(\w[\w-]*\.)*(\w[\w-]*)?[A-Za-z][\w-]*\.?$`)

	// plainSecret matches secrets that systemd, the shell and doozerd read in the same way.
	plainSecret = regexp.MustCompile(`^[\w+/=.:,@%-]+$`)
)

// parseAddr checks the address of a node, and adds the default port if there is none.
func parseAddr(text string) (string, error) {
	addr := hostport.WithPort(strings.ToLower(text), proto.DefaultPort)
	host, err := hostport.HostOf(addr)
	if err != nil {
		return "", err
	}
	if hostport.IsWildcard(host) || strings.HasSuffix(addr, ":0") ||
		net.ParseIP(host) == nil && !hostName.MatchString(host) {
		return "", fmt.Errorf("%.100q is no address at which a node can be reached, as in 10.0.0.1 or db1:8046", text)
	}
	return addr, nil
}

func parsePeers(list string) (peers []string, err error) {
	for _, text := range textfile.List(list) {
		addr, err := parseAddr(text)
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(peers, addr):
			return nil, fmt.Errorf("%s is there twice", addr)
		case len(peers) > 0 && isLoopback(addr) != isLoopback(peers[0]):
			return nil, fmt.Errorf("only one of %s and %s is a loopback address, which other machines cannot reach",
				peers[0], addr)
		}
		peers = append(peers, addr)
	}
	if len(peers) == 0 {
		return nil, errors.New("there is no address of a node")
	}
	return peers, nil
}

// hostOf returns the host of a valid address.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func isLoopback(addr string) bool {
	return hostOf(addr) == "localhost" || net.ParseIP(hostOf(addr)).IsLoopback()
}

// Parse reads a cluster file. path is for errors, and flags are those of doozerd.
func Parse(path, text string, flags *flag.FlagSet) (*Cluster, error) {
	cas, keys, err := secure.SplitPEM(path, text)
	if err != nil {
		return nil, err
	}
	if len(cas) == 0 || len(keys) == 0 {
		return nil, fmt.Errorf(`%s has no CA with its key: is it the whole file of "doozerd init"?`, path)
	}
	fields, err := textfile.Fields(path, text)
	if err != nil {
		return nil, err
	}

	c := &Cluster{settings: values{}, secrets: values{}, cas: cas, key: keys[len(keys)-1]}
	for _, f := range fields {
		err = c.addField(f.Name, f.Value, flags)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, f.Line, err)
		}
	}
	err = c.complete()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return c, nil
}

func (c *Cluster) addField(name, value string, flags *flag.FlagSet) error {
	to := c.settings
	switch {
	case name == "http-port":
	case name != access.UserVariable && slices.Contains(access.Variables(), name):
		if !plainSecret.MatchString(value) {
			return fmt.Errorf(`%s needs letters and digits, as "openssl rand -hex 24" prints them`, name)
		}
		to = c.secrets
	case flags.Lookup(name) == nil:
		return fmt.Errorf("there is no setting %.40q", name)
	default:
		name = settings.MainName(flags.Lookup(name))
	}

	if slices.Contains([]string{"advertise", "listen", "http", "data-dir", "secrets", "tlsca", "tlscakey"}, name) {
		return fmt.Errorf("%s differs between machines: join sets it in doozerd.conf, where you can change it", name)
	}
	if to[name] != "" {
		return fmt.Errorf("%s is there twice", name)
	}
	to[name] = value
	return nil
}

// complete checks that nothing is missing, and sets the fields that follow from the settings.
func (c *Cluster) complete() error {
	for _, name := range []string{"cluster-name", "peers", "members", "http-port", access.RWVariable, access.ROVariable} {
		if c.settings[name]+c.secrets[name] == "" {
			return fmt.Errorf("it does not set %s", name)
		}
	}
	port, err := strconv.ParseUint(c.settings["http-port"], 10, 16)
	if err != nil || port == 0 {
		return errors.New("http-port is not a number from 1 to 65535")
	}
	delete(c.settings, "http-port")
	c.Name, c.httpPort = c.settings["cluster-name"], int(port)

	c.Peers, err = parsePeers(c.settings["peers"])
	if err != nil {
		return fmt.Errorf("peers: %w", err)
	}
	c.settings["peers"] = strings.Join(c.Peers, ", ")
	for _, peer := range c.Peers {
		if slices.Contains(c.Peers, c.httpAddr(peer)) {
			return fmt.Errorf(
				"%s is the address of a node, and of a web UI: choose another http-port", c.httpAddr(peer))
		}
	}

	_, err = access.FromEnv(c.Secret)
	return cmp.Or(err, secure.CheckSigner(c.cas, c.key))
}

// Secret returns the secret with the name of a variable, or "".
func (c *Cluster) Secret(variable string) string { return c.secrets[variable] }

// Args returns the settings for all nodes, as flags of doozerd.
func (c *Cluster) Args() []string { return c.settings.format("-%s=%s") }

// httpAddr returns the address of a node's web page. Nodes on one host have consecutive ports.
func (c *Cluster) httpAddr(node string) string {
	port := c.httpPort
	for _, peer := range c.Peers {
		if peer == node {
			break
		}
		if hostOf(peer) == hostOf(node) {
			port++
		}
	}
	return net.JoinHostPort(hostOf(node), strconv.Itoa(port))
}
